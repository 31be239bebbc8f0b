/**
 * Stores a pushed join, which is a join that was requested through this host's API, in `pushed-join.json`, and applies
 * it on top of the configuration at each start.
 *
 * The configuration file is never modified, because it may be read-only, come from the environment or be managed by a
 * tool. A failed join therefore leaves nothing to restore, and a restart at any point resumes the join. See "Remote
 * joins" in DESIGN.md.
 */
import { join } from 'node:path';
import { type Failure, FailureSchema, type HostJoinState } from '@quorate/core/api/adopt';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import type { Config } from '@quorate/core/config/schema';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

/** The settings of a successful join that continue to override the configuration. */
const ConfigOverridesSchema = z.object({
  caFingerprint: z.string(),
  name: MemberNameSchema,
  /** The configured `etcd.name` at the time of the join. Once that setting changes, the overrides no longer apply. */
  formerName: z.string(),
  /** The etcd cluster token, or null to use the configured one. */
  clusterToken: z.string().nullable(),
  /** False overrides `node.enabled`, because the invitation allowed no VMs. */
  vms: z.literal(false).optional(),
});
type ConfigOverrides = z.infer<typeof ConfigOverridesSchema>;

// @stored data/pushed-join.json
export const PushedJoinSchema = ConfigOverridesSchema.extend({
  v: z.literal(1),
  /**
   * `pending`: requested or in progress. `joined`: the host is a member. `failed`: the host is in its previous state.
   */
  phase: z.enum(['pending', 'joined', 'failed']),
  /** True for an automatic rejoin, which has priority over the host's guests if disk space is low. */
  isRejoin: z.boolean().optional(),
  /** The public ID of the join token. The secret is in the file at `tokenPath`. */
  tokenId: z.string(),
  tokenPath: z.string(),
  cpUrls: z.array(z.string()).min(1),
  /** The overrides from an earlier pushed join, or null if there were none. */
  before: ConfigOverridesSchema.nullable(),
  requestedAtMs: z.number().int(),
  endedAtMs: z.number().int().nullable(),
  error: FailureSchema.nullable(),
  /** The progress lines of the run that failed. */
  lines: z.array(z.string()),
});
/** The content of `pushed-join.json`. `cpUrls` are the cluster's replica URLs. */
export type PushedJoin = z.infer<typeof PushedJoinSchema>;

const pushedJoinFile = (dataDir: string): string => join(dataDir, 'pushed-join.json');

/**
 * Reads the latest pushed join. Returns null if there is none, or if the file cannot be parsed, in which case the join
 * state file alone determines what happens.
 */
export const readPushedJoin = async (dataDir: string): Promise<PushedJoin | null> => {
  const text = await readFileIfExists(pushedJoinFile(dataDir));
  if (text === null) return null;
  return tryOrNull(() => PushedJoinSchema.parse(JSON.parse(text)));
};

/** Writes `pushed-join.json` atomically and returns the pushed join. */
export const writePushedJoin = async (dataDir: string, pushed: PushedJoin): Promise<PushedJoin> => {
  await writeFileAtomic(pushedJoinFile(dataDir), `${JSON.stringify(pushed, null, 2)}\n`);
  return pushed;
};

export type PushedJoinResult = { readonly nowMs: number } & (
  | { readonly phase: 'joined' }
  | { readonly phase: 'failed'; readonly error: Failure; readonly lines: readonly string[] }
);

/** Records the result of the pending join, and returns false if no join is pending. The function is idempotent. */
export const finishPushedJoin = async (dataDir: string, result: PushedJoinResult): Promise<boolean> => {
  const pushed = await readPushedJoin(dataDir);
  if (pushed?.phase !== 'pending') return false;
  const failureDetails = result.phase === 'failed' ? { error: result.error, lines: [...result.lines] } : {};
  await writePushedJoin(dataDir, { ...pushed, phase: result.phase, endedAtMs: result.nowMs, ...failureDetails });
  return true;
};

/** The state of the host at startup that determines how a pushed join applies. */
export type StartupState = {
  readonly nowMs: number;
  readonly dataDir: string;
  /** Whether the join state file exists. */
  readonly hasJoinState: boolean;
  /** The fingerprint of the cluster CA on disk, or null if there is none. */
  readonly caFingerprint: string | null;
  /** The member name in `identity.json`, or null if there is none. */
  readonly memberName: string | null;
};

/**
 * Returns the configuration for this start, with the pushed join applied. This also repairs a crash between the end of
 * a join and the recording of its result: a pending join without a join state file has finished, and the CA on disk
 * shows whether it succeeded.
 */
export const withPushedJoin = async (config: Config, startup: StartupState): Promise<Config> => {
  const { nowMs, dataDir, caFingerprint } = startup;
  const pushed = await readPushedJoin(dataDir);
  if (pushed === null) return config;
  if (pushed.phase === 'pending' && startup.hasJoinState) return toJoinConfig(config, pushed);
  // A CA rotation changes the fingerprint, but not the name under which the data is stored.
  const isCurrent = (earlier: ConfigOverrides): boolean =>
    earlier.caFingerprint === caFingerprint || earlier.name === startup.memberName;
  const hasJoined =
    pushed.phase === 'pending'
      ? caFingerprint === pushed.caFingerprint
      : pushed.phase === 'joined' && isCurrent(pushed);
  await finishPushedJoin(
    dataDir,
    hasJoined ? { phase: 'joined', nowMs } : { phase: 'failed', nowMs, error: UNRECORDED_ROLLBACK, lines: [] },
  );
  const overrides = hasJoined ? pushed : pushed.before;
  return overrides !== null && isCurrent(overrides) ? toJoinedConfig(config, overrides) : config;
};

/** Returns the overrides that currently apply, which a later join must keep in case it fails. */
export const currentOverrides = (pushed: PushedJoin | null): ConfigOverrides | null => {
  if (pushed === null || pushed.phase !== 'joined') return pushed?.before ?? null;
  const { caFingerprint, name, formerName, clusterToken, vms } = pushed;
  return { caFingerprint, name, formerName, clusterToken, vms };
};

/** Lets `node.enabled` apply again on a host whose invitation allowed no VMs, from the next start. */
export const allowVms = async (dataDir: string): Promise<void> => {
  const pushed = await readPushedJoin(dataDir);
  if (pushed === null || (pushed.vms ?? pushed.before?.vms) === undefined) return;
  const before = pushed.before && { ...pushed.before, vms: undefined };
  await writePushedJoin(dataDir, { ...pushed, vms: undefined, before });
};

const UNRECORDED_ROLLBACK: Failure = {
  code: 'JOIN_ROLLED_BACK',
  message: 'the join was rolled back before this host could record the reason',
  hint: 'Add the host again.',
};

const toJoinConfig = (config: Config, pushed: PushedJoin): Config => {
  const overridden = applyOverrides(config, pushed);
  const { initial_cluster: _, ...etcd } = overridden.etcd;
  const { token: _inline, ...clusterJoin } = config.cluster_join ?? { timeout: DEFAULT_JOIN_TIMEOUT_MS };
  return {
    ...overridden,
    etcd: { ...etcd, mode: 'join' },
    cluster_join: {
      ...clusterJoin,
      cp_url: pushed.cpUrls.join(','),
      token_path: pushed.tokenPath,
      ca_fingerprint: pushed.caFingerprint,
    },
  };
};

/**
 * Applies the overrides, unless the configured name has changed since the join or the configuration requests a join.
 */
const toJoinedConfig = (config: Config, overrides: ConfigOverrides): Config =>
  config.etcd.mode === 'join' || config.etcd.name !== overrides.formerName ? config : applyOverrides(config, overrides);

const applyOverrides = (config: Config, { name, clusterToken, vms }: ConfigOverrides): Config => ({
  ...config,
  node: { ...config.node, enabled: vms ?? config.node.enabled },
  etcd: { ...config.etcd, name, ...(clusterToken === null ? {} : { cluster_token: clusterToken }) },
});

/** The default of `cluster_join.timeout`. */
const DEFAULT_JOIN_TIMEOUT_MS = 30_000;

/** Converts a pushed join to its API form. `currentLines` are the progress lines of the current run. */
export const describePushedJoin = (pushed: PushedJoin | null, currentLines: readonly string[]): HostJoinState => {
  if (pushed === null)
    return { phase: 'none', tokenId: null, name: null, lines: [], error: null, requestedAt: null, endedAt: null };
  return {
    phase: pushed.phase,
    tokenId: pushed.tokenId,
    name: pushed.name,
    lines: [...(pushed.phase === 'failed' ? pushed.lines : currentLines)].slice(-200),
    error: pushed.error,
    requestedAt: new Date(pushed.requestedAtMs).toISOString(),
    endedAt: pushed.endedAtMs === null ? null : new Date(pushed.endedAtMs).toISOString(),
  };
};
