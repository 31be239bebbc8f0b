/**
 * A join that was asked of this host over its API: kept in the data directory, and laid over the configuration for as long as it matters.
 *
 * The configuration itself is never touched: it may be read-only, come from the environment, or belong to a tool that writes it again. So
 * a join that fails leaves nothing to put back, and a restart at any point finds the join where it was. See DESIGN.md, "Push".
 */
import { join } from 'node:path';
import { type Failure, FailureSchema, type HostJoinState } from '@quorate/core/api/push-join';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import type { Config } from '@quorate/core/config/schema';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

/** What stays of a join that succeeded: the name and cluster token that stand for those of the configuration. */
const AdoptedSchema = z.object({
  caFingerprint: z.string(),
  name: MemberNameSchema,
  /** etcd.name as the configuration had it; once that is changed, the configuration decides again. */
  formerName: z.string(),
  /** Null: the configuration's. */
  clusterToken: z.string().nullable(),
});
type Adopted = z.infer<typeof AdoptedSchema>;

const PushedJoinSchema = AdoptedSchema.extend({
  v: z.literal(1),
  /** `pending`: asked for, or under way · `joined`: a member · `failed`: back to what was before. */
  phase: z.enum(['pending', 'joined', 'failed']),
  /** Public id of the token; the token lies in its own file. */
  tokenId: z.string(),
  tokenPath: z.string(),
  cpUrls: z.array(z.string()).min(1),
  /** What an earlier pushed join had left. */
  before: AdoptedSchema.nullable(),
  askedAtMs: z.number().int(),
  endedAtMs: z.number().int().nullable(),
  error: FailureSchema.nullable(),
  /** What the run that failed had reported. */
  lines: z.array(z.string()),
});
export type PushedJoin = z.infer<typeof PushedJoinSchema>;

const fileOf = (dataDir: string): string => join(dataDir, 'pushed-join.json');

/** The last join that was asked over the API; null when there is none. A file that cannot be understood is none: the sidecar decides alone. */
export const readPushedJoin = async (dataDir: string): Promise<PushedJoin | null> => {
  const text = await readFileIfExists(fileOf(dataDir));
  if (text === null) return null;
  try {
    return PushedJoinSchema.parse(JSON.parse(text));
  } catch {
    return null;
  }
};

export const writePushedJoin = async (dataDir: string, pushed: PushedJoin): Promise<PushedJoin> => {
  await writeFileAtomic(fileOf(dataDir), `${JSON.stringify(pushed, null, 2)}\n`);
  return pushed;
};

export type PushEnd = { readonly nowMs: number } & (
  | { readonly phase: 'joined' }
  | { readonly phase: 'failed'; readonly error: Failure; readonly lines: readonly string[] }
);

/** Marks the pending join as over; without one nothing happens. Resolves to whether there was one. Repeatable. */
export const endPushedJoin = async (dataDir: string, end: PushEnd): Promise<boolean> => {
  const pushed = await readPushedJoin(dataDir);
  if (pushed?.phase !== 'pending') return false;
  const story = end.phase === 'failed' ? { error: end.error, lines: [...end.lines] } : {};
  await writePushedJoin(dataDir, { ...pushed, phase: end.phase, endedAtMs: end.nowMs, ...story });
  return true;
};

/** What a boot finds besides the configuration. */
export type PushFacts = {
  readonly nowMs: number;
  readonly dataDir: string;
  /** The joiner's sidecar is there. */
  readonly hasSidecar: boolean;
  /** Of the cluster CA on disk; null when there is none. */
  readonly caFingerprint: string | null;
};

/**
 * The configuration of this boot, a pushed join laid over it. A crash between the end of a join and the word of it is made good here: without
 * the sidecar a pending join is over, and the CA on disk tells how.
 */
export const withPushedJoin = async (config: Config, facts: PushFacts): Promise<Config> => {
  const { nowMs, dataDir, caFingerprint } = facts;
  const pushed = await readPushedJoin(dataDir);
  if (pushed === null) return config;
  if (pushed.phase === 'pending' && facts.hasSidecar) return joining(config, pushed);
  const hasJoined = pushed.phase !== 'failed' && caFingerprint === pushed.caFingerprint;
  await endPushedJoin(
    dataDir,
    hasJoined ? { phase: 'joined', nowMs } : { phase: 'failed', nowMs, error: TAKEN_BACK, lines: [] },
  );
  const adopted = hasJoined ? pushed : pushed.before;
  return adopted?.caFingerprint === caFingerprint ? joined(config, adopted) : config;
};

/** What stands beside the configuration at present, for a join that comes after. */
export const adoptedBy = (pushed: PushedJoin | null): Adopted | null => {
  if (pushed === null || pushed.phase !== 'joined') return pushed?.before ?? null;
  const { caFingerprint, name, formerName, clusterToken } = pushed;
  return { caFingerprint, name, formerName, clusterToken };
};

const TAKEN_BACK: Failure = {
  code: 'JOIN_ROLLED_BACK',
  message: 'the join was rolled back before this host could record the reason',
  hint: 'Add the host again.',
};

const joining = (config: Config, pushed: PushedJoin): Config => {
  const { initial_cluster: _, ...etcd } = named(config, pushed).etcd;
  const { token: _inline, ...block } = config.cluster_join ?? { timeout: DEFAULT_PATIENCE_MS };
  return {
    ...config,
    etcd: { ...etcd, mode: 'join' },
    cluster_join: {
      ...block,
      cp_url: pushed.cpUrls.join(','),
      token_path: pushed.tokenPath,
      ca_fingerprint: pushed.caFingerprint,
    },
  };
};

/** A configuration that was changed since, or that asks for a join of its own, decides alone. */
const joined = (config: Config, adopted: Adopted): Config =>
  config.etcd.mode === 'join' || config.etcd.name !== adopted.formerName ? config : named(config, adopted);

const named = (config: Config, { name, clusterToken }: Adopted): Config => ({
  ...config,
  etcd: { ...config.etcd, name, ...(clusterToken === null ? {} : { cluster_token: clusterToken }) },
});

/** How long the cluster may be silent; the default of cluster_join.timeout. */
const DEFAULT_PATIENCE_MS = 30_000;

/** What the API tells of it. `presentLines`: the log of the present run. */
export const describePushedJoin = (pushed: PushedJoin | null, presentLines: readonly string[]): HostJoinState => {
  if (pushed === null)
    return { phase: 'none', tokenId: null, name: null, lines: [], error: null, askedAt: null, endedAt: null };
  return {
    phase: pushed.phase,
    tokenId: pushed.tokenId,
    name: pushed.name,
    lines: [...(pushed.phase === 'failed' ? pushed.lines : presentLines)].slice(-200),
    error: pushed.error,
    askedAt: new Date(pushed.askedAtMs).toISOString(),
    endedAt: pushed.endedAtMs === null ? null : new Date(pushed.endedAtMs).toISOString(),
  };
};
