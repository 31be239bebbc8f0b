// The schema of the `etcd` section of the configuration. Its cross-key rules are in `rules-etcd.ts`.
// docs/reference/config.md is generated from the `describe()` texts.
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { DurationSchema } from '../text/duration';

export const EtcdConfigSchema = z.strictObject({
  mode: z
    .enum(['single', 'bootstrap', 'join'])
    .default('single')
    .describe(
      'How a replica starts for the first time: as a single-replica cluster, by bootstrapping from initial_cluster, or by joining a cluster. Ignored once the replica has data.',
    ),
  name: MemberNameSchema.default('quorate-0').describe(
    'Name of this replica and its etcd member. The name must be unique in the cluster.',
  ),
  data_dir: z.string().min(1).optional().describe('Data directory of etcd. Default: <data_dir>/etcd.'),
  peer_url: z
    .string()
    .default('auto')
    .describe(
      'Raft peer URL (https://host:2380). With "auto", Quorate selects a reachable address of this host, preferring IPv4, and uses port 2380. The address stays the same as long as the host has it.',
    ),
  client_url: z
    .string()
    .default('https://127.0.0.1:2379')
    .describe(
      'Client URL of the local etcd member. etcd always uses mutual TLS, even for an http URL, and listens on 127.0.0.1 unless the host is another loopback address.',
    ),
  initial_cluster: z
    .string()
    .optional()
    .describe(
      'List of all members for bootstrap mode, for example "n0=https://10.0.0.10:2380,n1=https://10.0.0.11:2380".',
    ),
  cluster_token: z
    .string()
    .min(1)
    .max(128)
    .default('quorate-cluster')
    .describe('Token that distinguishes etcd clusters on the same network. Use the same value on all replicas.'),
  binary: z.string().min(1).default('etcd').describe('Path of the etcd binary, or its name on PATH.'),
  timer_profile: z
    .enum(['default', 'lan', 'fast', 'auto'])
    .default('default')
    .describe(
      'Preset for the heartbeat interval and election timeout: "default" (100/1000 ms), "lan" (50/500 ms) or "fast" (20/250 ms). "auto" selects a preset from measured network and fsync latency. An unsafe preset is rejected at startup.',
    ),
  heartbeat_interval: DurationSchema.optional().describe(
    'Raft heartbeat interval. Overrides timer_profile and requires election_timeout.',
  ),
  election_timeout: DurationSchema.optional().describe(
    'Raft election timeout. Overrides timer_profile and must be more than 5 × heartbeat_interval.',
  ),
  restore_accept: z
    .boolean()
    .default(false)
    .describe(
      'Accept the review of the restore that `etcd.restore_from` starts. No node is confirmed as off, and the cluster stays suspended until it takes over.',
    ),
  restore_from: z
    .string()
    .min(1)
    .optional()
    .describe('Path of an etcd snapshot to restore at first start in single mode. Ignored once the replica has data.'),
  quota_backend_bytes: z
    .number()
    .int()
    .min(16_777_216)
    .max(8_589_934_592)
    .default(2_147_483_648)
    .describe('Maximum size of the etcd database, in bytes.'),
});
