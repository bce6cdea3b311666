import com.amazonaws.services.dynamodbv2.local.server.LocalDynamoDBRequestHandler;
import com.amazonaws.services.dynamodbv2.local.server.LocalDynamoDBServerHandler;
import java.net.InetSocketAddress;
import org.eclipse.jetty.server.Server;

/** DynamoDB Local on one address. Its own main program listens on all addresses, and reports its use to its makers. */
public final class DynamoDbOnLoopback {
    /** Arguments: host, port, and the folder for its data. */
    public static void main(String[] arguments) throws Exception {
        var server = new Server(new InetSocketAddress(arguments[0], Integer.parseInt(arguments[1])));
        var requests = new LocalDynamoDBRequestHandler(0, false, arguments[2], true, false);
        server.setHandler(new LocalDynamoDBServerHandler(requests, null));
        server.start();
        server.join();
    }
}
