# Paths are relative to this file. Add an `alerting` section for your Alertmanager.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [muster-alerts.yml]

scrape_configs:
  # One job for each cluster. The rules expect a name that begins with "muster".
  - job_name: muster
    scheme: https
    tls_config: { ca_file: muster-ca.pem }
    authorization: { credentials_file: muster.token }
    static_configs:
      - targets: ["ci-1.example:8080", "ci-2.example:8080", "ci-3.example:8080"]
