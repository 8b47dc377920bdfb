//! Sends spans by OTLP over HTTP. The library reads the usual `OTEL_*` variables.

use std::sync::Arc;
use std::time::Duration;

use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{RetryPolicy, SpanExporter, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as _};
use ureq::tls::{Certificate, TlsConfig};

/// Maximum time for one request to the collector.
const REQUEST_MAX: Duration = Duration::from_secs(10);

/// Returns the value of `OTEL_EXPORTER_OTLP_TRACES_NAME`, or else of `OTEL_EXPORTER_OTLP_NAME`.
pub(super) fn setting(name: &str) -> Option<String> {
    variable(&format!("TRACES_{name}")).or_else(|| variable(name))
}

fn variable(name: &str) -> Option<String> {
    let value = std::env::var(format!("OTEL_EXPORTER_OTLP_{name}")).ok()?;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Connection to the user's collector.
pub(super) struct Exporter(SpanExporter);

impl Exporter {
    pub(super) fn new() -> Result<Self, String> {
        if let Some(other) = setting("PROTOCOL").filter(|protocol| protocol != "http/protobuf") {
            return Err(format!(
                "OTEL_EXPORTER_OTLP_PROTOCOL is {other}: set it to http/protobuf, whose usual port is 4318"
            ));
        }
        // The library would replace an invalid variable with its default address.
        let below = || Some(format!("{}/v1/traces", variable("ENDPOINT")?.trim_end_matches('/')));
        let url =
            variable("TRACES_ENDPOINT").or_else(below).filter(|url| url.starts_with("http") && url.contains("://"));
        let url = url.ok_or("OTEL_EXPORTER_OTLP_ENDPOINT must begin with http:// or https://")?;
        let builder = SpanExporter::builder().with_http().with_http_client(Client::new(&url)).with_endpoint(url);
        let mut exporter =
            builder.with_retry_policy(RetryPolicy::disabled()).build().map_err(|error| error.to_string())?;
        let service = std::env::var("OTEL_SERVICE_NAME").ok().filter(|name| !name.is_empty());
        exporter
            .set_resource(&Resource::builder().with_service_name(service.unwrap_or_else(|| "muster".into())).build());
        Ok(Self(exporter))
    }

    pub(super) async fn send(&self, spans: Vec<SpanData>) -> Result<(), String> {
        self.0.export(spans).await.map_err(|error| format!("{error}; check OTEL_EXPORTER_OTLP_ENDPOINT"))
    }
}

#[derive(Debug)]
struct Client(ureq::Agent);

impl Client {
    fn new(url: &str) -> Self {
        let mut config = ureq::Agent::config_builder().http_status_as_error(false).max_redirects(0).proxy(None);
        if url.starts_with("https") {
            // A certificate that cannot be read shows as an unknown issuer.
            let trusted = rustls_native_certs::load_native_certs().certs;
            let roots = trusted.iter().map(|der| Certificate::from_der(der).to_owned()).into();
            #[expect(deprecated, reason = "ring has no post-quantum key exchange, but builds with a C compiler alone")]
            let ring = Arc::new(rustls::crypto::ring::default_provider());
            config = config
                .tls_config(TlsConfig::builder().unversioned_rustls_crypto_provider(ring).root_certs(roots).build());
        }
        Self(config.timeout_global(Some(REQUEST_MAX)).build().new_agent())
    }
}

#[tonic::async_trait]
impl HttpClient for Client {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let agent = self.0.clone();
        let sending = tokio::task::spawn_blocking(move || {
            let (head, mut body) = agent.run(request.map(Vec::from))?.into_parts();
            Ok(Response::from_parts(head, body.read_to_vec()?.into()))
        });
        // The library reduces every reason to "network error".
        sending.await?.inspect_err(|error| crate::out::complain(&format!("cannot reach the collector: {error}")))
    }
}
