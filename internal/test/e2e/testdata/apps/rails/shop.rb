require "rails"
require "action_controller/railtie"

RELEASE = File.read("release")

def ready?
  Queue.new.pop if File.exist?("deadlock")
  RELEASE != "broken"
end

EVENTS = Enumerator.new do |stream|
  (0..).each do |number|
    break if File.exist?("end-streams")

    stream << "data: #{number}\n\n"
    sleep 0.1
  end
  stream << "data: end\n\n"
end

Record = Struct.new(:app) do
  def call(env)
    File.write("visits", "#{env["REQUEST_URI"]}\n", mode: "a")
    app.call(env)
  end
end

class Shop < Rails::Application
  config.load_defaults 6.1
  config.root = __dir__
  config.eager_load = true
  config.cache_classes = true
  config.secret_key_base = "only for tests"
  config.logger = Logger.new($stderr)
  config.log_level = :warn
  config.hosts << "shop.example.com"
  config.force_ssl = true
  config.cache_store = :file_store, "sessions"
  config.session_store :cache_store, key: "_shop_session"
  config.middleware.use Record
end

Shop.initialize!

class ShopController < ActionController::Base
  def home
    session[:cart] = []
    render plain: "welcome"
  end

  def page
    return head :internal_server_error unless ready?

    sleep params[:ms].to_f / 1000
    render plain: "#{RELEASE} #{request.remote_ip}"
  end
end

Shop.routes.draw do
  get "/up", to: proc { [ready? ? 200 : 503, {}, []] }
  root "shop#home"
  get "/account", to: redirect("/login", status: 302)
  get "/page", to: "shop#page"
  # Without Last-Modified, Rack buffers the body to compute an ETag.
  get "/stream", to: proc { [200, { "Content-Type" => "text/event-stream", "Last-Modified" => Time.now.httpdate }, EVENTS] }
  get "/crash", to: proc { Process.kill(:KILL, Process.pid) }
end
