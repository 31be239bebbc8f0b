/**
 * Queries the replicas for the file content that they have, and fetches content from them. The replicas are asked on
 * every request, because a record in etcd could differ from what is on their disks.
 */
import { type FileContent, type FileInventory, FileInventorySchema, type StoredFile } from '@quorate/core/api/files';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import type { ServiceContext } from '../../../platform/context';
import type { FileRecord } from './store';

const QUERY_TIMEOUT_MS = 3_000;

/** A replica and the content on its disk. `holdings` is null if the replica did not respond. */
export type ReplicaHoldings = Pick<Member, 'isSelf' | 'name' | 'replicaUrl' | 'role'> & {
  readonly holdings: FileInventory | null;
};

/** Creates the client for other replicas' content. `getLocalHoldings` provides this replica's own content list. */
export const createPeers = (
  { client, observer }: Pick<ServiceContext, 'client' | 'observer'>,
  getLocalHoldings: (signal: AbortSignal) => Promise<FileInventory>,
) => {
  const query = async (
    { isSelf, phase, replicaUrl: url }: Member,
    signal: AbortSignal,
  ): Promise<FileInventory | null> => {
    if (isSelf) return getLocalHoldings(signal);
    if (url === null || phase === 'unreachable') return null;
    return client().call({
      url,
      method: 'GET',
      path: '/v1/replica/files',
      schema: FileInventorySchema,
      timeoutMs: QUERY_TIMEOUT_MS,
      signal,
    });
  };
  return {
    /** Returns the holdings of every member, including this replica. */
    queryAll: async (signal: AbortSignal): Promise<readonly ReplicaHoldings[]> => {
      const reports = await Promise.all(
        observer.feed
          .get()
          .members.map(async (member) => ({ ...member, holdings: await query(member, signal).catch(() => null) })),
      );
      signal.throwIfAborted();
      return reports;
    },
    /** Streams a byte range of the content from another replica. */
    fetch: (
      { replicaUrl }: ReplicaHoldings,
      { sha256, from, to }: ContentRange,
      signal: AbortSignal,
    ): AsyncIterable<Uint8Array> =>
      client().stream({ url: replicaUrl ?? '', path: `/v1/replica/files/${sha256}?from=${from}&to=${to}`, signal }),
  };
};
export type Peers = ReturnType<typeof createPeers>;
/** A byte range of the content with this SHA-256. `from` is inclusive and `to` is exclusive. */
export type ContentRange = { readonly sha256: string; readonly from: number; readonly to: number };

/** Returns how many bytes of the file the replica has. */
export const countBytesOn = ({ holdings }: ReplicaHoldings, { sha256 }: FileContent): number =>
  holdings?.held[sha256]?.bytes ?? 0;
/** Returns whether the replica has a complete, verified copy of the file. */
export const hasCompleteCopy = ({ holdings }: ReplicaHoldings, { sha256, sizeBytes }: FileContent): boolean =>
  holdings?.held[sha256]?.isComplete === true && holdings.held[sha256].bytes === sizeBytes;

/** Returns whether `predicate` is true for more than half of the voters. */
export const isMajority = (
  reports: readonly ReplicaHoldings[],
  predicate: (report: ReplicaHoldings) => boolean,
): boolean => {
  const voters = reports.filter(({ role }) => role === 'voter');
  return voters.filter(predicate).length * 2 > voters.length;
};

/** Builds the API representation of a file, with its state on each replica. */
export const describeFile = (file: FileRecord, reports: readonly ReplicaHoldings[]): StoredFile => {
  const { name, sha256, sizeBytes, record } = file;
  const replicas = reports.map((report): StoredFile['replicas'][number] => {
    const replica = report.name;
    const bytes = countBytesOn(report, file);
    if (hasCompleteCopy(report, file)) return { replica, has: 'all', bytes, problem: null };
    if (report.holdings === null) return { replica, has: 'no-response', bytes, problem: null };
    return { replica, has: bytes > 0 ? 'part' : 'nothing', bytes, problem: report.holdings.problems[sha256] ?? null };
  });
  return {
    name,
    sha256,
    sizeBytes,
    phase: record.phase,
    isSafe: record.phase === 'stored' && isMajority(reports, (member) => hasCompleteCopy(member, file)),
    createdAt: new Date(record.atMs).toISOString(),
    createdBy: record.by,
    copies: replicas.filter(({ has }) => has === 'all').length,
    replicas,
  };
};

/** Creates the `FILE_UNAVAILABLE` error for content that no reachable replica has. */
export const fileUnavailableError = ({ name }: FileContent, missingPart = 'a complete copy'): AppError =>
  new AppError('FILE_UNAVAILABLE', {
    message: `no reachable host has ${missingPart} of file ${name}`,
    data: { name },
  });
