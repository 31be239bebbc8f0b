/**
 * Encodes, lists and replays the segments of continuous backup. A segment is gzipped JSON, encrypted with the cluster
 * key and bound to its object name, so that both modified and renamed objects are detected. Overlapping segments are
 * harmless, because a revision is identical on every replica.
 */

import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { parseSegmentName, type Segment, segmentName } from '@quorate/core/cluster-backups/snapshots/continuous';
import type { DeletionMarker } from '@quorate/core/cluster-backups/snapshots/deleted';
import { type Manifest, ManifestSchema } from '@quorate/core/cluster-backups/snapshots/manifest';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { isAppError } from '@quorate/core/errors/app-error';
import { pluralize } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import type { ObjectStore } from '@quorate/host/object-store';
import { lazy } from '@quorate/kit/lazy';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { parseJsonOrNull } from './bucket';
import { MARKER_SUFFIX, readDeletionMarker } from './bucket-deletions';
import { applyChanges, type Revision } from './continuous-store';

// @stored backup/segment
export const contentSchema = lazy(() =>
  z.object({
    v: z.literal(1),
    /** All writes acknowledged before this time are in this segment or an earlier one. Null if unknown. */
    completeAtMs: z.number().nullable(),
    /** The remaining TTL in seconds, by lease ID. */
    leases: z.record(z.string(), z.number()),
    /** Consecutive revisions, starting at the segment's first. Each change is [key, base64 value or null, lease ID]. */
    revisions: z.array(z.array(z.tuple([z.string(), z.string().nullable(), z.string()]))),
  }),
);
type Content = z.output<ReturnType<typeof contentSchema>>;
type EncryptionKey = Pick<ClusterKey, 'cipher'>;

// terminology-ignore: stored segments are encrypted with this context.
const encryptionContext = (segment: Segment): string => `continuous copy ${segmentName(segment)}`;

/** Serializes, compresses and encrypts a segment. Returns the text to store in the object. */
export const encodeSegment = async (
  { cipher: sealer }: EncryptionKey,
  segment: Segment,
  { revisions, ...rest }: Pick<Content, 'completeAtMs' | 'leases'> & { readonly revisions: readonly Revision[] },
): Promise<string> => {
  const toBase64 = (value: Uint8Array | null) =>
    value && Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64');
  const content: Content = {
    v: 1,
    ...rest,
    revisions: revisions.map(({ changes }) =>
      changes.map(({ key, value, lease }) => [key, toBase64(value), String(lease)]),
    ),
  };
  return sealer.encrypt(await promisify(gzip)(JSON.stringify(content), { level: 1 }), encryptionContext(segment));
};

/** Lists the segments directly in `folder`, sorted by generation and first revision. */
export const listSegments = async (
  objects: Pick<ObjectStore, 'list'>,
  folder: string,
  signal: AbortSignal,
): Promise<Segment[]> =>
  (await objects.list(folder, signal))
    .flatMap(({ key }) => parseSegmentName(key.slice(folder.length)) ?? [])
    .sort((a, b) => a.generation - b.generation || Number(a.first - b.first));

/** A snapshot in the bucket. `manifest` is null if the manifest is missing or unreadable. */
export type BucketSnapshot = {
  readonly folder: string;
  readonly name: string;
  readonly manifest: Manifest | null;
  /** Null unless the snapshot is deleted and still recoverable. */
  readonly deletion: DeletionMarker | null;
};

/** Lists the snapshots in a folder and its subfolders by reading the bucket instead of the catalog. */
export const listBucketSnapshots = async (
  objects: Pick<ObjectStore, 'list' | 'getText'>,
  prefix: string,
  signal: AbortSignal,
): Promise<BucketSnapshot[]> => {
  const found: BucketSnapshot[] = [];
  const objectKeys = new Set((await objects.list(prefix, signal)).map(({ key }) => key));
  for (const key of objectKeys) {
    const nameStart = key.lastIndexOf('/') + 1;
    if (parseSnapshotTime(key.slice(nameStart)) === null) continue;
    found.push({
      folder: key.slice(0, nameStart),
      name: key.slice(nameStart),
      manifest: parseJsonOrNull(ManifestSchema, await objects.getText(`${key}.json`, signal)),
      deletion: objectKeys.has(key + MARKER_SUFFIX) ? await readDeletionMarker(objects, key, signal) : null,
    });
  }
  return found;
};

export type ReplayResult = {
  readonly segments: number;
  /** The last replayed revision, in the numbering of the original cluster. */
  readonly upToRevision: string;
  /** All writes acknowledged before this time were restored. Null if no time later than the snapshot is known. */
  readonly completeAt: string | null;
  /** The reason why later segments were skipped, or null if all segments were used. */
  readonly stopped: string | null;
};
type ReplaySource = {
  readonly objects: Pick<ObjectStore, 'get' | 'list'>;
  readonly key: EncryptionKey;
  readonly folder: string;
  readonly generation: number;
  /** If true, the replay stops before a rotation of the CA or the cluster key, because the recovery kit predates it. */
  readonly keepsKeys?: boolean;
};

/** The replay compacts the history after this many bytes. The original cluster also kept at most an hour of it. */
const COMPACT_EVERY_BYTES = 64 * 1024 * 1024;
const COMPACT_TIMEOUT_MS = 300_000;

/** The number of segments to prefetch. There can be one segment for every second of history. */
const PREFETCH_COUNT = 8;

/**
 * Replays the segments that follow a snapshot onto its restored data, up to the first missing or corrupt revision.
 * Object store errors are passed on.
 */
export const replaySegments = async (
  source: ReplaySource,
  target: { readonly etcd: EtcdClient; readonly after: bigint },
  signal: AbortSignal,
): Promise<ReplayResult> => {
  const all = (await listSegments(source.objects, source.folder, signal)).filter(
    ({ generation, last }) => generation === source.generation && last > target.after,
  );
  const downloads = new Map<Segment, Promise<Content | string>>();
  let appliedRevision = target.after;
  let segments = 0;
  let completeAtMs: number | null = null;
  let problem: string | null = null;
  const prefetch = (next: Segment): void => {
    if (!downloads.has(next)) downloads.set(next, readSegment(source, next, signal));
    downloads.get(next)?.catch(() => undefined);
  };
  const apply = createApplier(target.etcd, signal);
  for (const [index, segment] of all.entries()) {
    if (segment.first > appliedRevision + 1n) break;
    all.slice(index, index + PREFETCH_COUNT).forEach(prefetch);
    const content = await downloads.get(segment);
    downloads.delete(segment);
    if (content === undefined || segment.last <= appliedRevision) continue;
    // Skip an unreadable segment, because an overlapping segment may contain the same revisions.
    if (typeof content === 'string') problem = content;
    if (typeof content === 'string') continue;
    const revisions = content.revisions.slice(Number(appliedRevision + 1n - segment.first));
    const usable = source.keepsKeys ? untilRotation(revisions) : revisions;
    await apply(usable.flat(), content);
    appliedRevision += BigInt(usable.length);
    segments += 1;
    problem =
      usable.length < revisions.length
        ? "the cluster's keys were rotated, so later changes require a newer recovery kit"
        : null;
    if (problem !== null) break;
    completeAtMs = content.completeAtMs ?? completeAtMs;
  }
  const unused = all.filter(({ last }) => last > appliedRevision).length;
  const stopped =
    unused === 0
      ? null
      : `${problem ?? `no segment contains revision ${appliedRevision + 1n}`}; skipped ${pluralize(unused, 'segment')}`;
  return {
    segments,
    upToRevision: String(appliedRevision),
    completeAt: completeAtMs === null ? null : new Date(completeAtMs).toISOString(),
    stopped,
  };
};

const untilRotation = (revisions: Content['revisions']): Content['revisions'] => {
  const index = revisions.findIndex((changes) => changes.some(([key]) => key === keys.ca || key === keys.clusterKey));
  return index < 0 ? revisions : revisions.slice(0, index);
};

const createApplier = (etcd: EtcdClient, signal: AbortSignal) => {
  let bytes = 0;
  return async (changes: Content['revisions'][number], { leases }: Content): Promise<void> => {
    const decoded = changes.map(([key, value, lease]) => ({
      key,
      value: value === null ? null : Buffer.from(value, 'base64'),
      lease: BigInt(lease),
    }));
    await applyChanges(etcd, { changes: decoded, secondsLeft: (lease) => leases[String(lease)] ?? 0 }, signal);
    bytes += decoded.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
    if (bytes < COMPACT_EVERY_BYTES) return;
    bytes = 0;
    await etcd.compact((await etcd.status({ signal })).revision, { signal, timeoutMs: COMPACT_TIMEOUT_MS });
  };
};

/** Downloads and decodes a segment. Returns a description of the problem if the segment is missing or unreadable. */
const readSegment = async (
  { objects, key, folder }: ReplaySource,
  segment: Segment,
  signal: AbortSignal,
): Promise<Content | string> => {
  const name = segmentName(segment);
  try {
    const chunks: Uint8Array[] = [];
    for await (const chunk of objects.get(folder + name, signal)) chunks.push(chunk);
    const plain = await promisify(gunzip)(
      key.cipher.decrypt(Buffer.concat(chunks).toString('latin1'), encryptionContext(segment)),
    );
    return (
      parseJsonOrNull(contentSchema(), plain.toString('utf8')) ??
      `segment ${name} has a format that this version of Quorate cannot read`
    );
  } catch (error) {
    if (isAppError(error, 'NOT_FOUND')) return `segment ${name} is missing`;
    if (!isAppError(error, 'DECRYPTION_FAILED')) throw error;
    return error.data.encryptedWith === undefined
      ? `segment ${name} is corrupt`
      : `segment ${name} is corrupt or requires a newer recovery kit`;
  }
};
