/**
 * The daemon's configuration schema, which parses the merged configuration file, environment variables and flags. Rules
 * that involve several keys are in `rules.ts`. docs/reference/config.md is generated from the `describe()` texts.
 */

import * as z from 'zod';
import { ROTATE_EVERY_MS } from '../cluster/certificate-lifetime';
import { REJOIN_POLICIES } from '../join/rejoin';
import { DurationSchema } from '../text/duration';
import { BackupConfigSchema } from './backup-schema';
import { BALANCING_MODES } from './cluster-settings';
import { EtcdConfigSchema } from './etcd-schema';
import { FilesConfigSchema } from './files-schema';
import { HistoryConfigSchema } from './history-schema';
import { HostConfigSchema } from './host-schema';
import { NodeNetworkConfigSchema } from './node-network-schema';
import { OidcConfigSchema } from './oidc-schema';
import { TRANSFER_KEYS } from './transfer-schema';
import { VirtualIpConfigSchema } from './virtual-ip';

const duration = (fallback: string) => DurationSchema.prefault(fallback);

export const ClusterJoinConfigSchema = z.strictObject({
  cp_url: z.string().describe("Comma-separated URLs of the cluster's replica listeners (https://host:8443)."),
  token: z
    .string()
    .min(1)
    .max(256)
    .optional()
    .describe('Join token. Prefer token_path, which keeps the token out of the configuration file.')
    .meta({ secret: true }),
  token_path: z
    .string()
    .min(1)
    .optional()
    .describe('Path of a file that contains the join token. The file is deleted after the token is used.'),
  ca_fingerprint: z
    .string()
    .optional()
    .describe('Expected fingerprint of the cluster CA, in the form sha256:<64 hex digits>.'),
  timeout: duration('30s').describe(
    'How long to wait for the cluster to respond during a join. After a timeout, run "quorated join" again to resume.',
  ),
});

export const ListenerSchema = z.strictObject({
  address: z.string().describe('Address to listen on (host:port).'),
  advertise_url: z
    .string()
    .default('auto')
    .describe('URL at which other hosts reach this listener. "auto" uses the host from etcd.peer_url.'),
});

export const ConfigSchema = z.strictObject({
  data_dir: z
    .string()
    .min(1)
    .default('/var/lib/quorate')
    .describe("Directory for this host's identity, certificates and etcd data."),
  etcd: EtcdConfigSchema.prefault({}),
  cluster_join: ClusterJoinConfigSchema.optional().describe('These settings are required when `etcd.mode` is `join`.'),
  cluster_ca: z
    .strictObject({
      cert_file: z
        .string()
        .min(1)
        .optional()
        .describe('Path of the cluster CA certificate. Default: <data_dir>/ca/cluster-ca.crt.'),
      key_file: z
        .string()
        .min(1)
        .optional()
        .describe('Path of the cluster CA private key. Default: <data_dir>/ca/cluster-ca.key.'),
      rotate_every: duration('30d')
        .refine(
          (ms) => ms >= 10_000 && ms <= ROTATE_EVERY_MS,
          'must be between 10s and 30d, because an issuing CA is valid for only three months',
        )
        .describe(
          'How often this host rotates its issuing CA and the certificates signed by it. The rotation requires no restart and does not change the cluster CA fingerprint.',
        ),
    })
    .prefault({}),
  listeners: z
    .strictObject({
      public: ListenerSchema.extend({
        address: z
          .string()
          .default('[::]:8080')
          .describe(
            'Listen address (host:port) for the dashboard, API and health endpoints. "[::]" listens on all IPv4 and IPv6 addresses, and "0.0.0.0" on all IPv4 addresses.',
          ),
        tls: z
          .enum(['auto', 'files', 'off'])
          .default('auto')
          .describe(
            'TLS mode. "auto" uses a certificate from the cluster CA. "files" uses cert_file and key_file. "off" serves plain HTTP and is allowed only on a loopback address or behind a reverse proxy.',
          ),
        cert_file: z
          .string()
          .min(1)
          .optional()
          .describe(
            'Path of a PEM file with the server certificate, followed by any intermediate certificates. Used when tls is "files". The file is reloaded automatically when it changes.',
          ),
        key_file: z
          .string()
          .min(1)
          .optional()
          .describe('Path of a PEM file with the private key for cert_file. Used when tls is "files".'),
        acme_port: z
          .int()
          .min(1)
          .max(65_535)
          .default(80)
          .describe(
            'Port for the HTTP-01 challenges of an ACME CA, on the IP address of the public listener. The port is open only while HTTP-01 is configured. CAs always connect to port 80, so change it only if a router or proxy forwards that port.',
          ),
        behind_proxy: z
          .boolean()
          .default(false)
          .describe('Set to true if a reverse proxy on this host or network terminates TLS for the public listener.'),
        proxies: z
          .string()
          .default('')
          .describe(
            'Comma-separated IP addresses and CIDR ranges of trusted reverse proxies, for example 203.0.113.7, 10.1.0.0/16. Requires behind_proxy. Only these proxies can report client addresses, and they are exempt from the per-address connection limit. If empty, this host and private networks are trusted.',
          ),
      }).prefault({}),
      replica: ListenerSchema.extend({
        address: z
          .string()
          .default('[::]:8443')
          .describe(
            'Listen address (host:port) for the other hosts and for joining hosts. The listener uses TLS 1.3 with the cluster CA.',
          ),
      }).prefault({}),
      admin_socket: z
        .strictObject({
          path: z
            .string()
            .min(1)
            .max(107)
            .optional()
            .describe(
              'Path of the Unix socket for local administration. Default: /run/quorate/admin.sock when running as root with the default data_dir, otherwise <data_dir>/admin.sock.',
            ),
        })
        .prefault({}),
    })
    .prefault({}),
  virtual_ip: VirtualIpConfigSchema.optional().describe(
    'A virtual IP for the cluster. The address is assigned to the active host and fails over automatically.',
  ),
  membership: z
    .strictObject({
      promote_interval: duration('15s').describe(
        'How often to check whether a learner can be promoted. The check also runs as soon as a learner has caught up.',
      ),
      promote_max_lag: z
        .number()
        .int()
        .min(1)
        .max(1_000_000)
        .default(1000)
        .describe(
          'Maximum number of Raft log entries by which a learner can lag behind the leader and still be promoted.',
        ),
      evict_after: duration('5m').describe('Evict a learner that has made no progress for this long.'),
      slow_leader: duration('100ms').describe(
        'Latency threshold for a slow leader. If the leader\'s disk writes or responses take this long three times in a row, leadership moves to a voter that is five times faster. Set "1h" to disable.',
      ),
      admission_role: z
        .enum(['admin', 'operator'])
        .default('admin')
        .describe(
          'Minimum role required to create join tokens, add control plane hosts and approve rejoin requests. Anyone who controls such a host effectively has administrator access, so "operator" grants that access to all operators.',
        ),
      rejoin: z
        .enum(REJOIN_POLICIES)
        .default('approval')
        .describe(
          'Whether a control plane host can rejoin after it was removed, missed a recovery or restore, or found its data corrupt. "automatic" allows it within one day, "approval" requires manual approval, and "never" denies it. A replica whose own setting is "never" does not request to rejoin.',
        ),
      rebuild_corrupt: z
        .enum(['never', 'automatic'])
        .default('never')
        .describe(
          'Whether the leader automatically rebuilds (removes and re-adds) a member whose data differs from that of the majority. With "never", the member stays stopped until an operator rebuilds it.',
        ),
    })
    .prefault({}),
  history: HistoryConfigSchema.prefault({}),
  maintenance: z
    .strictObject({
      auto_defragment: z
        .boolean()
        .default(true)
        .describe(
          'Automatically compact the etcd database and defragment one member at a time when the database reaches 80% of its quota.',
        ),
      hash_interval: duration('10m').describe(
        'How often the leader compares database hashes between members to detect corruption. Each check reads the whole database on every member.',
      ),
    })
    .prefault({}),
  access: z
    .strictObject({
      oidc: OidcConfigSchema.optional().describe(
        'Single sign-on (SSO) with an OpenID Connect (OIDC) provider, in addition to passwords.',
      ),
      passkey_domain: z
        .string()
        .max(253)
        .regex(/^(?:[a-z0-9-]+\.)+[a-z][a-z0-9-]*$/, 'must be a lowercase domain name, for example quorate.example.net')
        .optional()
        .describe(
          'Parent domain of all hostnames, so that a passkey works on every host. If not set, a passkey works only on the hostname where it was created.',
        ),
    })
    .prefault({}),
  kv: z
    .strictObject({
      quota_bytes: z
        .number()
        .int()
        .min(0)
        .max(67_108_864)
        .default(4_194_304)
        .describe('Maximum total size of the keys and values in the key-value store, in bytes.'),
    })
    .prefault({}),
  files: FilesConfigSchema,
  host: HostConfigSchema,
  node: z
    .strictObject({
      enabled: z.boolean().default(false).describe('Run VMs on this host.'),
      accel: z
        .enum(['auto', 'kvm', 'tcg'])
        .default('auto')
        .describe(
          'QEMU accelerator. "kvm" uses hardware virtualization, "tcg" uses much slower software emulation, and "auto" emulates VMs, with a warning, until KVM has worked on this node.',
        ),
      forward_address: z
        .ipv4()
        .default('0.0.0.0')
        .describe('Host IP address on which forwarded VM ports listen. 0.0.0.0 means all addresses.'),
      forward_ports: z
        .string()
        .regex(
          /^(\d{1,5}(-\d{1,5})?(,\d{1,5}(-\d{1,5})?)*)?$/,
          'must be a comma-separated list of ports and port ranges, for example 80,443,20000-29999',
        )
        .default('1024-2378,2381-3299,3301-6799,7569-8079,8081-8442,8444-65535')
        .describe(
          'Host ports that operators can forward to VMs. Exclude ports used by other services on the host. The default excludes the ports of Quorate and of its replicated storage.',
        ),
      ...TRANSFER_KEYS,
      network: NodeNetworkConfigSchema,
      allow_shared_user: z
        .boolean()
        .default(false)
        .describe(
          "Acknowledge that VMs run under the daemon's user account when the daemon does not run as root. This disables the NODE_SHARED_USER health check.",
        ),
      watchdog_device: z
        .string()
        .regex(/^(\/dev\/watchdog\d+)?$/, 'must be a numbered watchdog device, such as /dev/watchdog0')
        .default('')
        .describe(
          'Watchdog device, such as /dev/watchdog0, that resets this host if it hangs while HA VMs run. Empty disables it.',
        ),
      heartbeat: duration('5s')
        .refine((ms) => ms >= 2_000 && ms <= 60_000, 'must be between 2s and 1m')
        .describe(
          'Interval between node heartbeats. A node that misses two heartbeats is marked as not ready, and its HA VMs in Ceph fail over.',
        ),
      power_on_wait: duration('5m')
        .refine((ms) => ms >= 5_000 && ms <= 3_600_000, 'must be between 5s and 1h')
        .describe(
          'How long VMs wait after a power-on for quorum, for a node that has not returned, and for an earlier VM that fails to start. After a cluster shutdown, the HA VMs of a missing node fail over after this time.',
        ),
      lease: duration('30s')
        .refine(
          (ms) => ms >= 6_000 && ms <= 600_000 && ms % 1_000 === 0,
          'must be a whole number of seconds between 6s and 10m',
        )
        .describe(
          'How long a node can be unreachable before its HA VMs outside Ceph are restarted on another node. If the cluster has no quorum for half this time, nodes may power off these VMs (self-fencing).',
        ),
    })
    .prefault({}),
  vms: z
    .strictObject({
      quota_count: z
        .number()
        .int()
        .min(0)
        .default(20_000)
        .describe('Maximum number of VMs in the cluster. 0 means no limit.'),
      quota_cpus: z
        .number()
        .int()
        .min(0)
        .default(0)
        .describe('Maximum total number of vCPUs of all VMs. 0 means no limit.'),
      quota_memory_bytes: z
        .number()
        .int()
        .min(0)
        .default(0)
        .describe('Maximum total memory of all VMs, in bytes. 0 means no limit.'),
      quota_disk_bytes: z
        .number()
        .int()
        .min(0)
        .default(0)
        .describe('Maximum total size of the disks and snapshots of all VMs, in bytes. 0 means no limit.'),
      memory_overcommit_ratio: z
        .number()
        .min(0.1)
        .max(10)
        .default(1)
        .describe("How many times a node's memory can be allocated to running VMs. 1 means no overcommitment."),
      cpu_overcommit_ratio: z
        .number()
        .min(0)
        .max(100)
        .default(0)
        .describe('Maximum number of vCPUs of running VMs for each CPU of a node. 0 means no limit.'),
      balancing: z
        .enum(BALANCING_MODES)
        .default('automatic')
        .describe('Whether Quorate live-migrates HA VMs to even out the load of the hosts, or only suggests that.'),
    })
    .prefault({}),
  log: z
    .strictObject({
      level: z.enum(['debug', 'info', 'warn', 'error']).default('info').describe('Minimum severity of log messages.'),
    })
    .prefault({}),
  workers: z
    .strictObject({
      enabled: z
        .boolean()
        .default(true)
        .describe('Run jobs on this host. If false, the host still accepts new jobs, which then run on other workers.'),
      concurrency: z
        .number()
        .int()
        .min(1)
        .max(10_000)
        .default(100)
        .describe(
          'Maximum number of jobs that this host runs concurrently. Long jobs, failovers, cluster backups and maintenance jobs each have this many additional slots.',
        ),
      lease: duration('5s').describe(
        'How long a host can miss heartbeats before its jobs are reassigned. Long jobs, such as VM backups, get six times as long. Must be a whole number of seconds, at least 2s. A change applies when a replica restarts.',
      ),
      commands: z
        .string()
        .default('')
        .describe(
          'Comma-separated absolute paths of the commands that command.run jobs are allowed to run on this host.',
        ),
      http_allow_local: z
        .boolean()
        .default(false)
        .describe(
          "Allow http.request jobs to connect to the host's own addresses, link-local addresses and cloud metadata services.",
        ),
      http_secret: z
        .string()
        .min(16)
        .max(1_024)
        .optional()
        .describe(
          'Key for signing the requests of http.request jobs. The signature is sent in the Quorate-Signature header.',
        )
        .meta({ secret: true }),
      window_max: z
        .number()
        .int()
        .min(5)
        .max(100_000)
        .default(4_000)
        .describe(
          'Upper bound for pending write requests on this host. The actual limit adapts to the load. Requests over the limit fail with TOO_MANY_UPDATES.',
        ),
      backup: BackupConfigSchema.prefault({}),
    })
    .prefault({}),
});

/** The parsed configuration, with all defaults applied and durations in milliseconds. */
export type Config = z.output<typeof ConfigSchema>;
