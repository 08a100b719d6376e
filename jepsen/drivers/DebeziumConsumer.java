// Runs Debezium's PostgreSQL connector with the properties of a file, and prints each event as a line of JSON.
// It halts, without any cleanup, once the offset of the first event that contains a given text is stored.
import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.FileReader;
import java.util.Properties;

public class DebeziumConsumer {
    public static void main(String[] arguments) throws Exception {
        Properties properties = new Properties();
        properties.load(new FileReader(arguments[0]));
        String last = arguments[1];

        DebeziumEngine.ChangeConsumer<ChangeEvent<String, String>> consumer = (events, committer) -> {
            for (ChangeEvent<String, String> event : events) {
                System.out.println("EVENT " + event.value());
                committer.markProcessed(event);
                if (String.valueOf(event.value()).contains(last)) {
                    committer.markBatchFinished();
                    Thread.sleep(2000);
                    Runtime.getRuntime().halt(0);
                }
            }
            committer.markBatchFinished();
        };
        DebeziumEngine.create(Json.class).using(properties).notifying(consumer).build().run();
    }
}
