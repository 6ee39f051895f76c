# For a group whose members are online only at an agreed hour. While this series exists, a stall for absent members is a
# warning. Load this file beside zipnet.rules.yml, with one rule for each such instance.
groups:
  - name: zipnet-agreed-hour
    rules:
      - record: zipnet:absence_expected
        # To be paged if too few members come on Mondays from 18:00 to 19:00 UTC, use:
        #   vector(1) unless (day_of_week() == 1 and hour() == 18)
        expr: vector(1)
        labels:
          # Your instance's name.
          instance_name: example.group
