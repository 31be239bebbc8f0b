/**
 * The one configuration schema: file, environment and flags all end here. `describe()` texts become docs/reference/config.md.
 * Shape and single-key rules are here; rules over several keys are in `rules.ts`.
 */
import { z } from 'zod';
import { ROTATE_EVERY_MS } from '../cluster/certificate-life';
import { MemberNameSchema } from '../cluster/member';
import { REJOIN_POLICIES } from '../join/rejoin';
import { BackupConfigSchema } from './backup-schema';
import { DurationSchema } from './duration';
import { OidcConfigSchema } from './oidc-schema';
import { VirtualSchema } from './virtual';

const duration = (fallback: string) => DurationSchema.prefault(fallback);

export const EtcdConfigSchema = z.strictObject({
  mode: z
    .enum(['single', 'bootstrap', 'join'])
    .default('single')
    .describe('How a replica without data starts. A replica with data always resumes, whatever this says.'),
  name: MemberNameSchema.default('quorate-0').describe('Name of this member, unique within the cluster.'),
  data_dir: z.string().min(1).optional().describe('Directory of the etcd member. Default: <data_dir>/etcd.'),
  peer_url: z
    .string()
    .default('auto')
    .describe(
      'Raft peer URL, https://host:2380. "auto" takes the address under which other hosts reach this one, IPv4 before IPv6, and port 2380; it keeps it while the host has it.',
    ),
  client_url: z.string().default('https://127.0.0.1:2379').describe('Client URL of the member; loopback only, mutual TLS.'),
  initial_cluster: z.string().optional().describe('Mode bootstrap: all members, "n0=https://10.0.0.10:2380,n1=https://10.0.0.11:2380".'),
  cluster_token: z.string().min(1).max(128).default('quorate-cluster').describe('Isolates clusters that share a network; the same on all members.'),
  binary: z.string().min(1).default('etcd').describe('The etcd executable: a name on PATH or a path.'),
  timer_profile: z
    .enum(['default', 'lan', 'fast', 'auto'])
    .default('default')
    .describe(
      'Heartbeat / election time-out: default 100/1000 ms, lan 50/500, fast 20/250; auto chooses from measured round-trip and fsync. Unsafe choices are refused at start.',
    ),
  heartbeat_interval: DurationSchema.optional().describe('Overrides the profile; with election_timeout.'),
  election_timeout: DurationSchema.optional().describe('Overrides the profile; more than 5 × heartbeat_interval.'),
  restore_from: z
    .string()
    .min(1)
    .optional()
    .describe('Mode single: the snapshot that a replica without data begins with. One that has data never looks at it.'),
  quota_backend_bytes: z.number().int().min(16_777_216).max(8_589_934_592).default(2_147_483_648).describe('Largest size of the database, in bytes.'),
});

export const ClusterJoinConfigSchema = z.strictObject({
  cp_url: z.string().describe('Replica listener of the cluster, https://host:8443; several separated by commas.'),
  token: z.string().min(1).max(256).optional().describe('Join token. Prefer token_path: this one is readable in the file.').meta({ secret: true }),
  token_path: z.string().min(1).optional().describe('File that holds the join token; removed once it is used.'),
  ca_fingerprint: z.string().optional().describe('Pinned fingerprint of the cluster CA, sha256:<64 hex digits>.'),
  timeout: duration('30s').describe('How long the cluster may take to answer before the join gives up; "quorated join" again continues it.'),
});

export const ListenerSchema = z.strictObject({
  address: z.string().describe('host:port to listen on.'),
  advertise_url: z.string().default('auto').describe('URL under which others reach this listener. "auto" takes the host of etcd.peer_url.'),
});

export const ConfigSchema = z.strictObject({
  data_dir: z.string().min(1).default('/var/lib/quorate').describe('Everything this replica keeps: identity, certificates, etcd data.'),
  etcd: EtcdConfigSchema.prefault({}),
  cluster_join: ClusterJoinConfigSchema.optional().describe('Needed in mode join.'),
  cluster_ca: z
    .strictObject({
      cert_file: z.string().min(1).optional().describe('Cluster CA certificate. Default: <data_dir>/ca/cluster-ca.crt.'),
      key_file: z.string().min(1).optional().describe('Cluster CA key. Default: <data_dir>/ca/cluster-ca.key.'),
      rotate_every: duration('30d')
        .refine((ms) => ms >= 10_000 && ms <= ROTATE_EVERY_MS, 'is between 10s and 30d: an issuing CA holds for three months')
        .describe('After how long this replica replaces the CA that issues its certificates, and those with it. Nothing restarts, and no pin changes.'),
    })
    .prefault({}),
  listeners: z
    .strictObject({
      public: ListenerSchema.extend({
        address: z
          .string()
          .default('[::]:8080')
          .describe('host:port of dashboard, API and health routes. "[::]" is every address of this host, IPv4 and IPv6; "0.0.0.0" every IPv4 address.'),
        tls: z
          .enum(['auto', 'files', 'off'])
          .default('auto')
          .describe('auto: a certificate of the cluster CA. files: cert_file and key_file. off: plain HTTP, only on a loopback address or behind a proxy.'),
        cert_file: z
          .string()
          .min(1)
          .optional()
          .describe('With tls: files. PEM: the certificate, then those between it and the root. Taken up without a restart when it changes.'),
        key_file: z.string().min(1).optional().describe('With tls: files. PEM: the private key of cert_file.'),
        behind_proxy: z.boolean().default(false).describe('A proxy on this host or network ends TLS in front of the public listener.'),
        proxies: z
          .string()
          .default('')
          .describe(
            'With behind_proxy: addresses and networks of the proxies, separated by commas, for example 203.0.113.7, 10.1.0.0/16. Only they are believed about the address of a client, and only they may bring any number of connections. Empty: this host and private networks.',
          ),
      }).prefault({}),
      replica: ListenerSchema.extend({
        address: z.string().default('[::]:8443').describe('host:port for other replicas and joiners (TLS 1.3, cluster CA).'),
      }).prefault({}),
      admin_socket: z
        .strictObject({
          path: z
            .string()
            .min(1)
            .max(107)
            .optional()
            .describe(
              'Unix socket for local administration. Default: /run/quorate/admin.sock for root with the default data_dir, <data_dir>/admin.sock otherwise.',
            ),
        })
        .prefault({}),
    })
    .prefault({}),
  virtual_ip: VirtualSchema.optional().describe('One address for the whole cluster, held by the replica that is active.'),
  membership: z
    .strictObject({
      promote_interval: duration('15s').describe('Tick of the promote loop, which also wakes on "caught up".'),
      promote_max_lag: z.number().int().min(1).max(1_000_000).default(1000).describe('A learner is promoted only within this many log entries of the leader.'),
      evict_after: duration('5m').describe('A learner without progress for this long is removed.'),
      slow_leader: duration('100ms').describe(
        'A leader whose writes to its disk, or whose answers, take this long three times in a row hands over to a voter that is five times as quick. "1h" keeps it from ever doing so.',
      ),
      admission_role: z
        .enum(['admin', 'operator'])
        .default('admin')
        .describe(
          'The least role that may let hosts in: make join tokens, pull hosts in, approve those that ask to come back. Whoever controls a host of the cluster is an administrator in effect; "operator" gives that to every operator. The same on all replicas.',
        ),
      rejoin: z
        .enum(REJOIN_POLICIES)
        .default('approval')
        .describe(
          'Whether a replica that was removed, left behind by a recovery or a restore, or whose data are damaged, is let in again when it comes back: by itself within a day, when somebody approves it, or never. It asks only when its own value is not "never".',
        ),
      rebuild_corrupt: z
        .enum(['never', 'automatic'])
        .default('never')
        .describe(
          'Whether the leader removes a member that a majority found to hold other data, and has it join again; otherwise it stays stopped until somebody says so.',
        ),
    })
    .prefault({}),
  maintenance: z
    .strictObject({
      auto_defragment: z
        .boolean()
        .default(true)
        .describe(
          'Whether the leader compacts, and has the members defragmented one after the other, when a database has reached 80 % of its quota. The same on all replicas.',
        ),
      hash_interval: duration('10m').describe('How often the leader compares what the members hold. Each time every member reads its whole database once.'),
    })
    .prefault({}),
  access: z
    .strictObject({
      oidc: OidcConfigSchema.optional().describe('Signing in at an identity provider (OpenID Connect), beside passwords. The same on all replicas.'),
      passkey_domain: z
        .string()
        .max(253)
        .regex(/^(?:[a-z0-9-]+\.)+[a-z][a-z0-9-]*$/, 'a domain in lower case, as quorate.example.net')
        .optional()
        .describe(
          'A domain that the names of all replicas end with: a passkey made at one then works at all. Without it, only at the name where it was made. The same on all replicas.',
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
        .describe('What keys and values of your own may take together. The same on all replicas.'),
    })
    .prefault({}),
  files: z
    .strictObject({
      quota_bytes: z.number().int().min(0).default(34_359_738_368).describe('What files may take together on each replica. The same on all replicas.'),
      max_bytes: z.number().int().min(0).default(17_179_869_184).describe('How large one file may be. The same on all replicas.'),
    })
    .prefault({}),
  node: z
    .strictObject({
      enabled: z.boolean().default(false).describe('Whether this replica runs virtual machines too, as a node of its own name.'),
      accel: z
        .enum(['auto', 'kvm', 'tcg'])
        .default('auto')
        .describe('How this host runs guests: kvm on its processor, tcg emulated and many times slower; auto takes kvm where a trial works.'),
      forward_address: z.ipv4().default('0.0.0.0').describe('The address of this host at which forwarded ports of machines listen; 0.0.0.0: all.'),
      forward_ports: z
        .string()
        .regex(/^(\d{1,5}(-\d{1,5})?(,\d{1,5}(-\d{1,5})?)*)?$/, 'is ports and ranges of them, as 80,443,20000-29999')
        .default('1024-2378,2381-8079,8081-8442,8444-65535')
        .describe("The ports of this host that operators may forward to machines. Leave out those of its own services; the default leaves out Quorate's."),
      allow_shared_user: z
        .boolean()
        .default(false)
        .describe("Accept that VMs run as the daemon's user on a host where the daemon is not root. This turns off the health check NODE_SHARED_USER."),
      heartbeat: duration('5s')
        .refine((ms) => ms >= 2_000 && ms <= 60_000, 'is between 2s and 1m')
        .describe('How often nodes give a sign of life; one that misses two is not ready. The same on all replicas.'),
      lease: duration('30s')
        .refine((ms) => ms >= 6_000 && ms <= 600_000 && ms % 1_000 === 0, 'is whole seconds between 6s and 10m')
        .describe(
          'After this long without a word of its node a machine with ha runs elsewhere. It may also end when the cluster has no quorum for half as long. The same on all replicas.',
        ),
    })
    .prefault({}),
  vms: z
    .strictObject({
      quota_count: z.number().int().min(0).default(1_000).describe('How many virtual machines there may be; 0: any number. The same on all replicas.'),
      quota_cpus: z.number().int().min(0).default(0).describe('How many processors they may have together; 0: any number.'),
      quota_memory_bytes: z.number().int().min(0).default(0).describe('How much memory they may have together; 0: any amount.'),
      quota_disk_bytes: z.number().int().min(0).default(0).describe('How large their disks may grow together; 0: any size.'),
    })
    .prefault({}),
  log: z.strictObject({ level: z.enum(['debug', 'info', 'warn', 'error']).default('info').describe('Least severe level that is logged.') }).prefault({}),
  workers: z
    .strictObject({
      enabled: z.boolean().default(true).describe('Whether this replica runs jobs. One that does not still takes them in.'),
      concurrency: z.number().int().min(1).max(10_000).default(100).describe('Jobs that this replica runs at once.'),
      lease: duration('5s').describe('After this long without a sign of life the jobs of a replica run elsewhere. Whole seconds, at least 2.'),
      commands: z.string().default('').describe('Full paths of the commands that jobs of kind command.run may run here, separated by commas.'),
      pools: z.string().default('').describe('Full paths of the directories that jobs of kind storage-pool.scan may scan here, separated by commas.'),
      http_allow_local: z
        .boolean()
        .default(false)
        .describe('Lets jobs of kind http.request speak to addresses of their own host, of its link, and of metadata services.'),
      http_secret: z
        .string()
        .min(16)
        .max(1_024)
        .optional()
        .describe('Signs requests of kind http.request: header Quorate-Signature. The same on all replicas.')
        .meta({ secret: true }),
      window_max: z
        .number()
        .int()
        .min(5)
        .max(100_000)
        .default(4_000)
        .describe('Writes of callers that may wait at this replica at once, at most; the window adapts below it. More are refused: TOO_MANY_UPDATES.'),
      backup: BackupConfigSchema.prefault({}),
    })
    .prefault({}),
});

/** The parsed configuration: every default applied, durations in milliseconds. */
export type Config = z.output<typeof ConfigSchema>;
