//! Tests how a link chooses among addresses and routes, and which TCP connections it keeps.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::Instant;
use zipnet_core::crypto::key::NodeSecret;
use zipnet_link::config::ProxyChoice;
use zipnet_link::connection::route::{Route, TcpLimits};

use zipnet_link::connection::transport::Connection as _;

use super::*;

#[path = "../../../tests/support/left_out.rs"]
mod left_out;

fn identity(number: u8) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes([number; 32]))
}

fn peer(number: u8) -> PeerId {
    identity(number).peer()
}

fn link_at(number: u8, listen: &str) -> QuicLink {
    QuicLink::bind(&identity(number), listen.parse().unwrap(), None, Limits { vector_bytes: 1024 }).unwrap()
}

fn link(number: u8) -> QuicLink {
    link_at(number, "127.0.0.1:0")
}

async fn connect(link: &QuicLink, found: Vec<SocketAddr>, wanted: &[PeerId]) -> Result<PeerId, String> {
    let (name, until) = (Address("all.test:1".to_owned()), Instant::now() + HANDSHAKE_TIMEOUT);
    let dial = Dial::new(&link.0, &name, wanted);
    dial.over_udp(link.udp().unwrap(), &found, until).await.map(|connection| connection.peer())
}

#[test]
fn a_restarted_peer_ends_the_connection_of_its_crashed_process() {
    let [own, crashing] = [(); 2].map(|()| tokio::runtime::Runtime::new().unwrap());
    let (mine, other) = (own.block_on(async { link(1) }), crashing.block_on(async { link(2) }));
    let address = other.address();
    let connection = own.block_on(mine.dial(&address)).unwrap();
    let theirs = crashing.block_on(other.accept()).unwrap();
    crashing.block_on(async { theirs.send(Channel::Control, vec![1].into()) }).unwrap();
    own.block_on(connection.receive()).unwrap();
    // A dropped connection says goodbye in a task, which a runtime that has ended does not run.
    let ended = crashing.handle().clone();
    drop(crashing);
    ended.block_on(async { drop((theirs, other)) });
    own.block_on(async {
        let _restarted = link_at(2, &address.0);
        connection.send(Channel::Control, vec![1].into()).unwrap();
        let ended = timeout(IDLE_TIMEOUT - KEEP_ALIVE, connection.receive()).await;
        assert_eq!(ended, Ok(Err(LinkError::Closed(0))));
    });
}

#[tokio::test]
async fn a_dead_address_holds_up_none_behind_it() {
    let (mine, other) = (link(1), link(2));
    // Receives packets but never replies.
    let dead = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let (silent, alive) = (dead.local_addr().unwrap(), other.local_address().unwrap());
    for order in [vec![silent, alive], vec![alive, silent], vec![silent, silent, silent, alive]] {
        assert_eq!(connect(&mine, order, &[]).await, Ok(peer(2)));
    }
    assert_eq!(connect(&mine, Vec::new(), &[]).await, Err("the name has no address".to_owned()));
}

#[tokio::test]
async fn of_several_live_addresses_the_one_with_the_wanted_peer_is_used() {
    let (mine, others) = (link(1), [link(2), link(3), link(4)]);
    let all: Vec<_> = others.iter().map(|other| other.local_address().unwrap()).collect();
    for number in 2..=4 {
        assert_eq!(connect(&mine, all.clone(), &[peer(number)]).await, Ok(peer(number)));
    }
}

#[tokio::test]
async fn an_unwanted_node_accepts_no_connection() {
    let (stranger, node) = (link(3), link(2));
    let over_tcp = only_tcp(&node, TcpLimits::new(1_024)).await;
    for (address, route) in [(node.address(), Route::Udp), (over_tcp, Route::Tcp)] {
        let client = falling_back(1);
        assert!(Dial::new(&client.0, &address, &[peer(9)]).run(route).await.is_err());
        let why = client.why_unreachable(&address).unwrap();
        assert!(why.contains(&format!("another peer, {}, answers there", peer(2).short())), "{why}");

        // A connection of the client would be ahead of this one in the queue.
        let _later = stranger.dial(&node.address()).await.unwrap();
        assert_eq!(node.accept().await.unwrap().peer(), peer(3));
    }
}

#[tokio::test]
async fn the_default_socket_dials_both_families_and_an_ipv4_socket_names_the_setting() {
    let (both, v4) = (link_at(1, "[::]:0"), link(2));
    assert_eq!(connect(&both, vec![v4.local_address().unwrap()], &[]).await, Ok(peer(2)));
    let why = connect(&v4, vec!["[::1]:9".parse().unwrap()], &[]).await.unwrap_err();
    assert!(why.contains("listen on [::] (ZIPNET_LISTEN)"), "{why}");
    if UdpSocket::bind("[::1]:0").is_ok() {
        let v6 = link_at(3, "[::1]:0");
        assert_eq!(connect(&both, vec![v6.local_address().unwrap()], &[]).await, Ok(peer(3)));
    } else {
        left_out::leave_out("this machine has no IPv6 on loopback");
    }
}

/// Lets a link accept TCP at a port of its own, where nothing answers over UDP.
async fn only_tcp(link: &QuicLink, limits: TcpLimits) -> Address {
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = Address(port.local_addr().unwrap().to_string());
    let acceptor = TcpAcceptor::new(link.0.listener.clone(), Arc::clone(&link.0.tunnels), limits);
    lock(&link.0.accepting).spawn(acceptor.accept_all(port));
    address
}

fn falling_back(number: u8) -> QuicLink {
    let link = link(number);
    link.fall_back_to_tcp();
    link
}

/// Connects a client to node 2, and returns the dialled and the accepted end.
async fn connect_over_tcp(client: &QuicLink, node: &QuicLink) -> (QuicConnection, QuicConnection) {
    let address = only_tcp(node, TcpLimits::new(1_024)).await;
    let dialled = client.dial_over_tcp(&address, &[peer(2)]).await.unwrap();
    let accepted = node.accept().await.unwrap();
    (dialled, accepted)
}

async fn idle_stream(from: u8, to: &Address) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::new(127, 0, 0, from), 0).into()).unwrap();
    socket.connect(to.0.parse().unwrap()).await.unwrap()
}

async fn is_closed(stream: &mut TcpStream) -> bool {
    timeout(Duration::from_millis(300), stream.read_to_end(&mut Vec::new())).await.is_ok()
}

#[tokio::test]
async fn a_tunnel_carries_what_udp_does_and_delivers_before_it_closes() {
    let client = falling_back(1);
    let node = link(2);
    let (dialled, accepted) = connect_over_tcp(&client, &node).await;
    assert_eq!((dialled.route(), accepted.peer()), (Route::Tcp, peer(1)));
    assert_eq!(dialled.path().unwrap().route, Route::Tcp);
    assert_eq!(dialled.exporter(), accepted.exporter());
    assert_eq!(accepted.origin(), dialled.origin());

    let long = bytes::Bytes::from(vec![7; 1 << 20]);
    accepted.trust();
    accepted.send(Channel::Bulk, long.clone()).unwrap();
    assert_eq!(dialled.receive().await, Ok((Channel::Bulk, long)));

    dialled.send(Channel::Control, vec![1].into()).unwrap();
    dialled.close(9);
    assert_eq!(accepted.receive().await, Ok((Channel::Control, vec![1].into())));
    // As over UDP, a receiver that has read everything may close before the code arrives.
    assert!(matches!(accepted.receive().await, Err(LinkError::Closed(0 | 9))));
}

#[tokio::test]
async fn a_tunnel_without_messages_delivers_the_close_code() {
    let client = falling_back(1);
    let node = link(2);
    let (dialled, accepted) = connect_over_tcp(&client, &node).await;

    dialled.close(9);
    assert_eq!(accepted.receive().await, Err(LinkError::Closed(9)));
}

#[tokio::test]
async fn a_failure_names_both_routes() {
    let client = falling_back(1);
    let closed = Address("127.0.0.1:1".to_owned());
    assert!(client.dial(&closed).await.is_err());
    assert!(client.dial_over_tcp(&closed, &[]).await.is_err());
    let why = client.why_unreachable(&closed).unwrap();
    assert!(why.starts_with("no answer within 5 s; over TCP: Connection refused"), "{why}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn idle_streams_evict_each_other_but_never_a_registered_peer() {
    let (client, node) = (falling_back(1), link(2));
    let address =
        only_tcp(&node, TcpLimits { connections: 8, unregistered: 2, unregistered_per_origin: 1 }).await;
    let dialled = client.dial_over_tcp(&address, &[]).await.unwrap();
    let registered = node.accept().await.unwrap();
    registered.reserve();

    let mut first = idle_stream(2, &address).await;
    let mut oldest = idle_stream(2, &address).await;
    assert!(is_closed(&mut first).await, "the origin has room for one");
    let mut second = idle_stream(3, &address).await;
    let mut third = idle_stream(4, &address).await;
    assert!(is_closed(&mut oldest).await);
    assert!(!is_closed(&mut second).await && !is_closed(&mut third).await);
    assert_eq!(node.turned_away(), TurnedAway { refused: 0, evicted: 2 });

    third.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    assert!(is_closed(&mut third).await);
    dialled.send(Channel::Control, vec![1].into()).unwrap();
    assert!(registered.receive().await.is_ok());
}

#[tokio::test]
async fn idle_streams_do_not_lock_out_their_address() {
    let (client, node) = (falling_back(1), link(2));
    let address = only_tcp(&node, TcpLimits::new(8_192)).await;
    let mut idle = Vec::new();
    for _ in 0..300 {
        idle.push(idle_stream(1, &address).await);
    }

    client.dial_over_tcp(&address, &[peer(2)]).await.unwrap();
    client.dial(&node.address()).await.unwrap();
    assert_eq!(node.turned_away().refused, 0);
}

#[tokio::test]
async fn a_tcp_port_that_was_taken_is_tried_again() {
    // This process has a loopback address of its own, because process ids have at most 22 bits.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let other = TcpListener::bind((Ipv4Addr::new(127, 64 | high, middle, low), 0)).await.unwrap();
    let node = link_at(2, &other.local_addr().unwrap().to_string());
    assert!(node.listen_on_tcp().unwrap().unwrap().contains("keeps trying"));
    assert_eq!(node.notes()[0].name, "no-tcp");

    drop(other);
    let is_bound = async {
        while !node.notes().is_empty() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(60), is_bound).await.unwrap();
    falling_back(1).dial_over_tcp(&node.address(), &[peer(2)]).await.unwrap();
}

fn through(url: &str) -> QuicLink {
    let ProxyChoice::Through(proxy) = url.parse().unwrap() else { panic!("{url} is no proxy") };
    QuicLink::through_proxy(&identity(1), proxy, Limits { vector_bytes: 1024 })
}

/// Accepts a connection, and reads its request.
async fn http_request(port: &TcpListener) -> (TcpStream, String) {
    let (mut stream, _) = port.accept().await.unwrap();
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        request.push(stream.read_u8().await.unwrap());
    }
    (stream, String::from_utf8(request).unwrap())
}

#[tokio::test]
async fn an_http_proxy_gets_the_name_and_its_failure_shows_no_password() {
    let node = link(2);
    let target = only_tcp(&node, TcpLimits::new(1_024)).await;
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = through(&format!("http://me:secret@{}", port.local_addr().unwrap()));
    assert!(client.local_address().is_err() && !client.can_fall_back());

    drop(tokio::spawn(async move {
        let (mut stream, request) = http_request(&port).await;
        drop(port);
        assert!(
            request.starts_with("CONNECT node.invalid:7 ") && request.contains("Basic bWU6c2VjcmV0"),
            "{request}"
        );
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        drop(
            tokio::io::copy_bidirectional(&mut stream, &mut TcpStream::connect(target.0).await.unwrap())
                .await,
        );
    }));
    let connection = client.dial(&Address("node.invalid:7".to_owned())).await.unwrap();
    assert_eq!((connection.peer(), connection.route()), (peer(2), Route::Proxy));

    // The node answers directly, but the proxy is gone.
    assert!(client.dial(&node.address()).await.is_err());
    let why = client.why_unreachable(&node.address()).unwrap();
    assert!(why.contains("Connection refused") && !why.contains("secret"), "{why}");
}

#[tokio::test]
async fn an_http_proxys_answer_is_shown_with_a_next_step() {
    for (answer, shown, step) in [
        ("HTTP/1.1 403 Forbidden", "\"403 Forbidden\"", "port 443"),
        ("HTTP/1.0 403 Blocked by policy", "\"403 Blocked by policy\"", "its administrator"),
        ("HTTP/1.1 407 Who is it", "\"407 Who is it\"", "USER:PASSWORD"),
        ("HTTP/1.1 503 Service Unavailable", "\"503 Service Unavailable\"", "whether that node runs"),
        ("SSH-2.0-OpenSSH", "no valid answer", "socks5://"),
    ] {
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = through(&format!("http://{}", port.local_addr().unwrap()));
        let refuse = async {
            let (mut stream, _) = http_request(&port).await;
            stream.write_all(format!("{answer}\r\n\r\n").as_bytes()).await.unwrap();
        };
        let node = Address("node.invalid:4100".to_owned());
        assert!(tokio::join!(client.dial(&node), refuse).0.is_err());

        let [note] = &client.notes()[..] else { panic!("{answer} gives no note") };
        assert!(note.text.contains(shown) && note.text.contains(step), "{note}");
    }
}

/// Serves one SOCKS5 request with the method that it prefers, and refuses it. Returns the password, if it got one.
async fn socks_request(port: &TcpListener, preferred: u8, accepts_password: bool) -> Option<Vec<u8>> {
    async fn field(stream: &mut TcpStream) -> Vec<u8> {
        let mut bytes = vec![0; stream.read_u8().await.unwrap().into()];
        stream.read_exact(&mut bytes).await.unwrap();
        bytes
    }

    let (mut stream, _) = port.accept().await.unwrap();
    stream.read_u8().await.unwrap();
    let offered = field(&mut stream).await;
    assert!(offered.contains(&0), "a proxy without passwords would refuse it");
    let method = if offered.contains(&preferred) { preferred } else { 0 };
    stream.write_all(&[5, method]).await.unwrap();

    let mut password = None;
    if method == 2 {
        stream.read_u8().await.unwrap();
        field(&mut stream).await;
        password = Some(field(&mut stream).await);
        stream.write_all(&[1, u8::from(!accepts_password)]).await.unwrap();
    }
    if password.is_none() || accepts_password {
        stream.read_exact(&mut [0; 10]).await.unwrap();
        stream.write_all(&[5, 2, 0, 1, 0, 0, 0, 0, 0, 0]).await.unwrap();
    }
    password
}

#[tokio::test]
async fn each_link_has_its_own_label_for_tor() {
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("socks5://{}", port.local_addr().unwrap());
    let node = Address("192.0.2.1:443".to_owned());
    let label =
        async |link: &QuicLink| tokio::join!(link.dial(&node), socks_request(&port, 2, true)).1.unwrap();

    let (one, other) = (through(&url), through(&url));
    assert_eq!(label(&one).await, label(&one).await);
    assert_ne!(label(&one).await, label(&other).await);
}

#[tokio::test]
async fn a_socks_proxy_needs_no_password() {
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = port.local_addr().unwrap();
    let node = Address("192.0.2.1:443".to_owned());

    for (user, checks_label) in [("", false), ("me:secret@", false), ("", true)] {
        let client = through(&format!("socks5://{user}{address}"));
        let proxy = async {
            if checks_label {
                socks_request(&port, 2, false).await.unwrap();
            }
            assert_eq!(socks_request(&port, 0, false).await, None);
        };
        drop(tokio::join!(client.dial(&node), proxy));
        assert!(client.notes()[0].text.contains("not allowed by ruleset"), "{:?}", client.notes());
    }
}
