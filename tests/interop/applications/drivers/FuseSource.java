import java.io.*;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.*;
import javax.net.ssl.*;
import org.fusesource.hawtbuf.*;
import org.fusesource.mqtt.client.*;

/** FuseSource's mqtt-client, with the lines of ../driver.ts. It shows no QoS and no retain flag. */
public class FuseSource {
  static final HexFormat HEX = HexFormat.of();

  static <T> Callback<T> then(Runnable next) {
    return new Callback<T>() {
      public void onSuccess(T value) { next.run(); }
      public void onFailure(Throwable error) { System.err.println(error); }
    };
  }

  static QoS qos(String word) { return QoS.values()[Integer.parseInt(word)]; }

  static SSLContext tls() throws Exception {
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null);
    try (var file = new FileInputStream("ca.pem")) {
      store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(file));
    }
    var trust = TrustManagerFactory.getInstance("PKIX");
    trust.init(store);
    var context = SSLContext.getInstance("TLS");
    context.init(null, trust.getTrustManagers(), null);
    return context;
  }

  static CallbackConnection start(String id, String[] words) throws Exception {
    var mqtt = new MQTT();
    mqtt.setHost(words[2] + "://127.0.0.1:" + words[3]);
    mqtt.setSslContext(tls());
    mqtt.setClientId(id);
    mqtt.setUserName("device");
    mqtt.setPassword(System.getenv("MQTT_PASSWORD"));
    mqtt.setVersion(words[4].equals("3") ? "3.1" : "3.1.1");
    mqtt.setCleanSession(words[5].equals("0"));
    var qos = qos(words[6]);
    if (!words[7].equals("-")) {
      mqtt.setWillTopic(words[7]);
      mqtt.setWillMessage("gone");
      mqtt.setWillQos(qos);
    }
    var filters = Arrays.stream(words).skip(8).map(each -> new Topic(each, qos)).toArray(Topic[]::new);
    var connection = mqtt.callbackConnection();
    connection.listener(new Listener() {
      public void onConnected() {}
      public void onDisconnected() {}
      public void onFailure(Throwable error) { System.err.println(id + " " + error); }
      public void onPublish(UTF8Buffer topic, Buffer body, Runnable acknowledge) {
        var payload = body.length == 0 ? "-" : HEX.formatHex(body.toByteArray());
        System.out.println("message " + id + " - " + topic + " - - " + payload + " - -");
        acknowledge.run();
      }
    });
    // The library subscribes again by itself after a reconnection.
    connection.connect(then(() -> connection.subscribe(filters, then(() -> {}))));
    return connection;
  }

  public static void main(String[] arguments) throws Exception {
    var connections = new HashMap<String, CallbackConnection>();
    var lines = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = lines.readLine()) != null;) {
      var words = line.split(" ");
      var id = words[1];
      var connection = connections.get(id);
      switch (words[0]) {
        case "start" -> connections.put(id, start(id, words));
        case "publish" -> connection.getDispatchQueue().execute(() -> connection.publish(
            words[3], HEX.parseHex(words[4].replace("-", "")), qos(words[2]), false, then(() -> {})));
        case "stop" -> connection.getDispatchQueue().execute(
            () -> connection.disconnect(then(() -> System.out.println("stopped " + id))));
      }
    }
    System.exit(0);
  }
}
