# An example: what Prometheus needs for zipnet. The rules name the job.
rule_files:
  - zipnet.rules.yml
  # If your members are online only at an agreed hour, put your instance's name into this file, and load it too.
  # - agreed-hour.rules.yml

scrape_configs:
  - job_name: zipnet
    scrape_interval: 15s
    static_configs:
      # ZIPNET_METRICS of each node. It has no access control: tunnel it, or bind it to a network of your own.
      - targets: [127.0.0.1:9100]
