#!/usr/bin/env bash
# A Kubernetes of one machine: machine.sh TOOLS NAME, where NAME is that of its cgroup and of the image in images.tar.
# Its files are in the working directory. It is process 1 of new namespaces, so it reaches no network, and all ends with it.
set -euo pipefail
[[ $$ == 1 ]] || { echo "this script needs namespaces of its own; cluster.ts starts it" >&2; exit 2; }
tools=$1 name=$2 address=10.244.0.1
export KUBECONFIG=$PWD/kubeconfig

start() { "$@" >"$1.log" 2>&1 & }
await() { until "$@" >await.log 2>&1; do sleep 1; done; }

hostname machine
for folder in /run /var/lib /var/log; do
  mkdir -p ".$folder"
  mount --bind ".$folder" $folder
done
# The kubelet would change these settings for the whole computer, so it gets copies.
for setting in /proc/sys/{vm/{overcommit_memory,panic_on_oom},kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}}; do
  cat $setting >"${setting##*/}"
  mount --bind "${setting##*/}" $setting
done
mount --make-rshared /

ip link set lo up
ip link add pods address 02:00:00:00:00:01 type bridge
ip address add $address/24 dev pods
ip link set pods up
ip route add default dev pods

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=machine -addext subjectAltName=IP:$address -keyout key.pem -out cert.pem 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens.csv
cat >kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{ name: test, cluster: { server: 'https://$address:6443', certificate-authority: $PWD/cert.pem } }]
users: [{ name: admin, user: { token: '$token' } }]
contexts: [{ name: test, context: { cluster: test, user: admin } }]
current-context: test
END

mkdir cni
cat >cni/pods.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "pods", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": { "type": "host-local", "subnet": "10.244.0.0/24" } }] }
END
cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:test"
restrict_oom_score_adj = true
cni = { bin_dir = "$tools/lib/cni", conf_dir = "$PWD/cni" }
END
cat >kubelet.yml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupRoot: /$name
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ''
failSwapOn: false
oomScoreAdj: 0
evictionHard: { memory.available: 100Mi }
imageGCHighThresholdPercent: 100
volumePluginDir: $PWD/plugins
END
# As in most clusters, a pod's name may stand for its old address for 30 s.
cat >Corefile <<END
cluster.local {
  kubernetes {
    kubeconfig $KUBECONFIG test
    ttl 30
  }
  cache 30
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END

start containerd --config containerd.toml
start etcd --data-dir etcd
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $address \
  --service-cluster-ip-range 10.96.0.0/24 --tls-cert-file cert.pem --tls-private-key-file key.pem \
  --token-auth-file tokens.csv --authorization-mode RBAC --kubelet-preferred-address-types InternalIP \
  --service-account-issuer test --service-account-key-file key.pem --service-account-signing-key-file key.pem
await ctr version
ctr --namespace k8s.io images import images.tar
ctr --namespace k8s.io images tag "docker.io/library/$name:latest" docker.io/library/compasso:latest
ctr --namespace k8s.io images tag "docker.io/library/$name:pause" docker.io/library/pause:test
await kubectl get --raw /readyz
start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --flex-volume-plugin-dir plugins \
  --root-ca-file cert.pem
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kubelet --kubeconfig kubeconfig --config kubelet.yml --node-ip $address
start coredns
await kubectl wait --for condition=Ready node/machine
start kube-proxy --kubeconfig kubeconfig --cluster-cidr 10.244.0.0/24 --conntrack-max-per-core 0
await kubectl get serviceaccount default
touch ready
wait
