# Prometheus for three nodes. Copy this file and alerts.yml to /etc/prometheus, and put in your peers.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

# To have the alerts sent somewhere, enable these lines.
#alerting:
#  alertmanagers:
#    - static_configs: [{ targets: ['127.0.0.1:9093'] }]

scrape_configs:
  # Each node reports its own roles. Do not add the consoles, because each of them repeats the metrics of all nodes.
  - job_name: compasso
    # With defined AMQP users, put the output of compasso monitoring-token into this file, and enable the line.
    #authorization: { credentials_file: /etc/prometheus/compasso-token }
    static_configs:
      - targets: ['10.0.0.1:9110', '10.0.0.2:9110', '10.0.0.3:9110']
