/**
 * Segments of the continuous copy as they lie in the object store: JSON, compressed, sealed with the cluster key under their own name, so that a changed bit and
 * a renamed object are both found out. What a revision holds is the same on every replica: segments that overlap do no harm.
 */
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { parseSegmentName, type Segment, segmentName } from '@quorate/core/backup/continuous';
import { type Manifest, ManifestSchema } from '@quorate/core/backup/manifest';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { isAppError } from '@quorate/core/errors/app-error';
import { pluralize } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import type { ObjectStore } from '@quorate/host/object-store';
import { lazy } from '@quorate/kit/lazy';
import type { ClusterKey } from '@quorate/pki/seal';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { parsed } from './bucket';
import { applyChanges, type Revision } from './continuous-store';

const contentSchema = lazy(() =>
  z.object({
    v: z.literal(1),
    /** What was acknowledged before then is in this one or in those before it; null: not known. */
    completeAtMs: z.number().nullable(),
    /** Seconds that each had left. */
    leases: z.record(z.string(), z.number()),
    /** One after the other from the first on: key, value in base64 or null, lease. */
    revisions: z.array(z.array(z.tuple([z.string(), z.string().nullable(), z.string()]))),
  }),
);
type Content = z.output<ReturnType<typeof contentSchema>>;
type Sealing = Pick<ClusterKey, 'sealer'>;

// terminology-ignore: stored segments are encrypted with this context.
const contextOf = (segment: Segment): string => `continuous copy ${segmentName(segment)}`;

/** The text of its object. */
export const sealSegment = async (
  { sealer }: Sealing,
  segment: Segment,
  { revisions, ...rest }: Pick<Content, 'completeAtMs' | 'leases'> & { readonly revisions: readonly Revision[] },
): Promise<string> => {
  const text = (value: Uint8Array | null) =>
    value && Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64');
  const content: Content = {
    v: 1,
    ...rest,
    revisions: revisions.map(({ changes }) =>
      changes.map(({ key, value, lease }) => [key, text(value), String(lease)]),
    ),
  };
  return sealer.seal(await promisify(gzip)(JSON.stringify(content), { level: 1 }), contextOf(segment));
};

/** In that folder itself, by generation and first revision. */
export const listSegments = async (
  objects: Pick<ObjectStore, 'list'>,
  folder: string,
  signal: AbortSignal,
): Promise<Segment[]> =>
  (await objects.list(folder, signal))
    .flatMap(({ key }) => parseSegmentName(key.slice(folder.length)) ?? [])
    .sort((one, other) => one.generation - other.generation || Number(one.first - other.first));

/** `manifest` null: none can be read. */
export type LyingSnapshot = { readonly folder: string; readonly name: string; readonly manifest: Manifest | null };

/** In that folder and below it, as the bucket itself has them. */
export const listLyingSnapshots = async (
  objects: Pick<ObjectStore, 'list' | 'getText'>,
  below: string,
  signal: AbortSignal,
): Promise<LyingSnapshot[]> => {
  const found: LyingSnapshot[] = [];
  for (const { key } of await objects.list(below, signal)) {
    const at = key.lastIndexOf('/') + 1;
    if (snapshotTimeOf(key.slice(at)) === null) continue;
    found.push({
      folder: key.slice(0, at),
      name: key.slice(at),
      manifest: parsed(ManifestSchema, await objects.getText(`${key}.json`, signal)),
    });
  }
  return found;
};

export type Replayed = {
  readonly segments: number;
  /** Of the cluster that was lost. */
  readonly upToRevision: string;
  /** What was acknowledged before then is there; null: no later than the snapshot is known. */
  readonly completeAt: string | null;
  /** Why later segments could not be used; null: there are none. */
  readonly stopped: string | null;
};
type Replaying = {
  readonly objects: Pick<ObjectStore, 'get' | 'list'>;
  readonly key: Sealing;
  readonly folder: string;
  readonly generation: number;
  /** It ends before the CA or the cluster key is another one: the recovery kit is of before. */
  readonly keepsKeys?: boolean;
};

/** Of history, which the cluster kept for an hour only, this much is left at a time. */
const COMPACT_EVERY_BYTES = 64 * 1024 * 1024;
const COMPACT_MS = 300_000;

/** Fetched before their turn: there may be one for each second. */
const AHEAD = 8;

/** Puts onto the data of a snapshot what followed it, up to the first revision that is missing or damaged. Throws what the object store refuses. */
export const replaySegments = async (
  from: Replaying,
  onto: { readonly etcd: EtcdClient; readonly after: bigint },
  signal: AbortSignal,
): Promise<Replayed> => {
  const all = (await listSegments(from.objects, from.folder, signal)).filter(
    ({ generation, last }) => generation === from.generation && last > onto.after,
  );
  const coming = new Map<Segment, Promise<Content | string>>();
  let at = onto.after;
  let segments = 0;
  let completeAtMs: number | null = null;
  let damage: string | null = null;
  const fetch = (next: Segment): void => {
    if (!coming.has(next)) coming.set(next, readSegment(from, next, signal));
    coming.get(next)?.catch(() => undefined);
  };
  const apply = createApplier(onto.etcd, signal);
  for (const [index, segment] of all.entries()) {
    if (segment.first > at + 1n) break;
    all.slice(index, index + AHEAD).forEach(fetch);
    const content = await coming.get(segment);
    coming.delete(segment);
    if (content === undefined || segment.last <= at) continue;
    // Another one may hold the same revisions.
    if (typeof content === 'string') damage = content;
    if (typeof content === 'string') continue;
    const revisions = content.revisions.slice(Number(at + 1n - segment.first));
    const taken = from.keepsKeys ? untilRotation(revisions) : revisions;
    await apply(taken.flat(), content);
    at += BigInt(taken.length);
    segments += 1;
    damage =
      taken.length < revisions.length
        ? "the cluster's keys were rotated, so later changes require a newer recovery kit"
        : null;
    if (damage !== null) break;
    completeAtMs = content.completeAtMs ?? completeAtMs;
  }
  const unused = all.filter(({ last }) => last > at).length;
  const stopped =
    unused === 0
      ? null
      : `${damage ?? `no segment contains revision ${at + 1n}`}; skipped ${pluralize(unused, 'segment')}`;
  return {
    segments,
    upToRevision: String(at),
    completeAt: completeAtMs === null ? null : new Date(completeAtMs).toISOString(),
    stopped,
  };
};

const untilRotation = (revisions: Content['revisions']): Content['revisions'] => {
  const at = revisions.findIndex((one) => one.some(([key]) => key === keys.ca || key === keys.clusterKey));
  return at < 0 ? revisions : revisions.slice(0, at);
};

const createApplier = (etcd: EtcdClient, signal: AbortSignal) => {
  let bytes = 0;
  return async (changes: Content['revisions'][number], { leases }: Content): Promise<void> => {
    const read = changes.map(([key, value, lease]) => ({
      key,
      value: value === null ? null : Buffer.from(value, 'base64'),
      lease: BigInt(lease),
    }));
    await applyChanges(etcd, { changes: read, secondsLeft: (lease) => leases[String(lease)] ?? 0 }, signal);
    bytes += read.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
    if (bytes < COMPACT_EVERY_BYTES) return;
    bytes = 0;
    await etcd.compact((await etcd.status({ signal })).revision, { signal, timeoutMs: COMPACT_MS });
  };
};

/** A text says what is wrong with it. */
const readSegment = async (
  { objects, key, folder }: Replaying,
  segment: Segment,
  signal: AbortSignal,
): Promise<Content | string> => {
  const name = segmentName(segment);
  try {
    const pieces: Uint8Array[] = [];
    for await (const piece of objects.get(folder + name, signal)) pieces.push(piece);
    const plain = await promisify(gunzip)(
      key.sealer.open(Buffer.concat(pieces).toString('latin1'), contextOf(segment)),
    );
    return (
      parsed(contentSchema(), plain.toString('utf8')) ??
      `segment ${name} has a format that this version of Quorate cannot read`
    );
  } catch (error) {
    if (isAppError(error, 'NOT_FOUND')) return `segment ${name} is missing`;
    if (!isAppError(error, 'DECRYPTION_FAILED')) throw error;
    return error.data.sealedWith === undefined
      ? `segment ${name} is corrupt`
      : `segment ${name} is corrupt or requires a newer recovery kit`;
  }
};
