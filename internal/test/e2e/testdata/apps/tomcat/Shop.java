import jakarta.servlet.http.*;
import java.io.*;
import java.nio.file.*;
import java.util.concurrent.Semaphore;
import org.apache.catalina.Context;
import org.apache.catalina.startup.Tomcat;
import sun.misc.Signal;

/** The shop embeds Tomcat, as Spring Boot does. */
public class Shop extends HttpServlet implements HttpSessionListener {
    private final String release;

    public Shop() throws IOException {
        release = Files.readString(Path.of("release"));
    }

    public static void main(String[] args) throws Exception {
        Tomcat tomcat = new Tomcat();
        tomcat.setSilent(true);
        tomcat.setPort(Integer.parseInt(System.getenv("PORT")));
        tomcat.getConnector().setProperty("minSpareThreads", "1");
        tomcat.getConnector().setProperty("maxThreads", System.getenv("WORKERS"));
        Context context = tomcat.addContext("", null);
        context.addLifecycleListener(event -> {
            if (event.getType().equals(Context.CONFIGURE_START_EVENT)) {
                Tomcat.addServlet(context, "shop", "Shop").addMapping("/");
                context.addApplicationListener("Shop");
            }
        });
        Signal.handle(new Signal("HUP"), signal -> {
            context.reload();
            append("reloaded", "");
        });
        tomcat.start();
        tomcat.getServer().await();
    }

    private static void append(String file, String line) {
        try {
            Files.writeString(Path.of(file), line + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static void sleep(long milliseconds) {
        try {
            Thread.sleep(milliseconds);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private boolean ready() {
        if (Files.exists(Path.of("deadlock"))) {
            new Semaphore(0).acquireUninterruptibly();
        }
        return !release.equals("broken");
    }

    @Override
    public void sessionCreated(HttpSessionEvent event) {
        append("sessions/" + event.getSession().getId(), "");
    }

    @Override
    protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
        String query = request.getQueryString();
        append("visits", request.getRequestURI() + (query == null ? "" : "?" + query));
        switch (request.getRequestURI()) {
            case "/health" -> response.setStatus(ready() ? 200 : 503);
            case "/" -> home(request, response);
            case "/account" -> response.sendRedirect("/login");
            case "/page" -> page(request, response);
            case "/stream" -> stream(response);
            case "/crash" -> Runtime.getRuntime().halt(1);
            default -> response.sendError(404);
        }
    }

    /** Streams 90 kB, as a template does. */
    private void home(HttpServletRequest request, HttpServletResponse response) {
        request.getSession();
        try {
            for (int part = 0; part < 10; part++) {
                response.getOutputStream().print("welcome, ".repeat(1000));
                response.flushBuffer();
                sleep(5);
            }
        } catch (IOException e) {
            System.err.println(e);
        }
    }

    private void stream(HttpServletResponse response) throws IOException {
        response.setContentType("text/event-stream");
        for (int number = 0; !Files.exists(Path.of("end-streams")); number++) {
            response.getOutputStream().print("data: " + number + "\n\n");
            response.flushBuffer();
            sleep(100);
        }
        response.getOutputStream().print("data: end\n\n");
    }

    private void page(HttpServletRequest request, HttpServletResponse response) throws IOException {
        if (!ready()) {
            response.sendError(500);
            return;
        }
        sleep(Long.parseLong(request.getParameter("ms")));
        response.getWriter().print(release + " " + request.getHeader("X-Forwarded-For"));
    }
}
