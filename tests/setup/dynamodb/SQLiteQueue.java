package com.almworks.sqlite4java;

import java.io.File;
import java.lang.reflect.Field;

/**
 * Replaces the library's class, which comes later on the class path, and runs each job at once in the caller's thread.
 *
 * <p>The original has a thread of its own. DynamoDB Local then switches threads five times for each item of a
 * transaction, and on a busy machine each switch waits for the processor. It also answers a transaction while its commit
 * is still queued, so that the last one is gone when it is killed.
 */
public class SQLiteQueue {
    private final SQLiteConnection connection;
    /** The only thread that may use a connection. */
    private final Field owner;

    public SQLiteQueue(File file) throws NoSuchFieldException {
        connection = new SQLiteConnection(file);
        owner = SQLiteConnection.class.getDeclaredField("myConfinement");
        owner.setAccessible(true);
    }

    public SQLiteQueue start() throws SQLiteException {
        connection.open();
        connection.exec("PRAGMA journal_mode = WAL");
        connection.exec("PRAGMA synchronous = OFF"); // tests kill the process, not the machine
        return this;
    }

    public synchronized <T, J extends SQLiteJob<T>> J execute(J job) throws Throwable {
        owner.set(connection, Thread.currentThread());
        try {
            job.execute(connection, this);
        } catch (Throwable error) { // the job keeps it for the caller
            if (!connection.getAutoCommit()) {
                connection.exec("ROLLBACK");
            }
        }
        return job;
    }
}
