// SPDX-License-Identifier: GPL-2.0
// Fetches http://NAME/ with Java's HTTP client.
public class Get {
    public static void main(String[] names) throws Exception {
        java.net.URI.create("http://" + names[0] + "/").toURL().openStream().transferTo(System.out);
    }
}
