// SPDX-License-Identifier: Apache-2.0

import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs many of Kafka's tools in one JVM. A line of input is a class and its arguments. The answer is
 * what the tool has printed, its exit code, and a NUL.
 */
public class Tools {
    private static final ByteArrayOutputStream printed = new ByteArrayOutputStream();
    private static String answer;

    /** Only the first exit counts: some tools catch the error that stands for it, and exit again. */
    private static void exit(int code) {
        if (answer == null) answer = printed + "\nexit " + code;
    }

    public static void main(String[] args) throws Exception {
        PrintStream out = System.out;
        System.setOut(new PrintStream(printed, true));
        System.setErr(System.out);
        Exit.setExitProcedure((code, message) -> {
            exit(code);
            throw new Error("exit");
        });
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; printed.reset(), answer = null) {
            String[] words = line.split(" ");
            try {
                Class.forName("org.apache.kafka.tools." + words[0]).getMethod("main", String[].class)
                    .invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
                exit(0);
            } catch (InvocationTargetException e) {
                System.out.println(e.getCause());
                exit(1);
            }
            out.print(answer + "\0");
            out.flush();
        }
        Runtime.getRuntime().halt(0);
    }
}
