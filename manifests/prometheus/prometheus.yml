# Scrapes all nodes of a Warren cluster, and the tasks that ask for it. It needs Prometheus 2.35 or later, and two more
# files in the same directory. See: warrenctl help metrics
#
#   warrenctl token create --role metrics --program prometheus >warren.token
#   warrenctl cluster ca >warren-ca.crt
rule_files:
  - warren-rules.yml

scrape_configs:
  - job_name: warren
    http_sd_configs:
      # Replace warren-managers by a name that resolves to all managers. Do not add an entry for each manager:
      # Prometheus would scrape everything several times.
      - url: https://warren-managers:7070/metrics/targets
        refresh_interval: 30s
        # Some releases of Prometheus, such as 2.42, have no default for the type here.
        authorization: {type: Bearer, credentials_file: warren.token}
        tls_config: {ca_file: warren-ca.crt, server_name: manager.warren.internal}
        enable_http2: false
    scheme: https
    authorization: {type: Bearer, credentials_file: warren.token}
    tls_config: {ca_file: warren-ca.crt, server_name: manager.warren.internal}
    # With HTTP/2, Prometheus would keep using its connection to a manager that has lost power.
    enable_http2: false
    scrape_interval: 30s
    scrape_timeout: 20s
    body_size_limit: 17MB
