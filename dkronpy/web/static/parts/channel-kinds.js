// The kinds of channels and their inputs. Written by .ci/channel_form.py: don't edit.
export const KINDS = {
  mail: { title: "Mail", offer: "Mail", inputs: [
    {"path": "mail.to", "label": "Receivers", "help": "mail to these addresses", "type": "items"},
    {"path": "mail.host", "label": "Mail server", "type": "text", "default": "that of the servers’ settings"},
    {"path": "mail.port", "label": "Port", "help": "0 is the usual port for the encryption", "type": "number"},
    {"path": "mail.encryption", "label": "Encryption", "type": "choice", "choices": {"auto": "automatic", "starttls": "STARTTLS", "tls": "TLS", "none": "none"}},
    {"path": "mail.sender", "label": "Sender", "type": "text", "default": "that of the servers’ settings"},
    {"path": "mail.username", "label": "User", "type": "text"},
    {"path": "mail.password", "label": "Password", "type": "text", "secret": true},
  ] },
  webhook: { title: "Web hook", offer: "Web hook", inputs: [
    {"path": "webhook.url", "label": "URL", "help": "an HTTP request to this URL, of which only the server is shown", "type": "url", "secret": true},
    {"path": "webhook.method", "label": "Method", "type": "text", "default": "POST"},
    {"path": "webhook.headers", "label": "Headers", "type": "pairs", "secret": true},
    {"path": "webhook.body", "label": "Body", "help": "a template", "type": "lines", "default": "a JSON object with everything that the message says"},
  ] },
  apprise: { title: "Apprise", offer: "Slack, Teams, ntfy and others", inputs: [
    {"path": "apprise", "label": "URL", "help": "a service that Apprise knows, such as slack://TOKEN/#ops or ntfy://topic", "type": "url", "secret": true},
  ] },
  notifier: { title: "Notifier", offer: "A notifier of a package", inputs: [
    {"path": "notifier", "label": "Notifier", "help": "a notifier of a package that all servers have", "type": "notifier"},
    {"path": "notifier_config", "label": "Options", "help": "a new notifier needs all its options", "type": "options"},
  ] },
};
