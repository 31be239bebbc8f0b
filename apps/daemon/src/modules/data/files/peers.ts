/** Who has which bytes is asked of the replicas each time: no record could be as true as their disks. */
import { type FileContent, type Holdings, HoldingsSchema, type StoredFile } from '@quorate/core/api/files';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import type { Here } from '../../../platform/context';
import type { FileRecord } from './store';

const ASK_MS = 3_000;

/** `holdings` null: it does not answer. */
export type Answer = Pick<Member, 'isSelf' | 'name' | 'replicaUrl' | 'role'> & { readonly holdings: Holdings | null };

export const createPeers = (
  { client, observer }: Pick<Here, 'client' | 'observer'>,
  own: (signal: AbortSignal) => Promise<Holdings>,
) => {
  const ask = async ({ isSelf, phase, replicaUrl: url }: Member, signal: AbortSignal): Promise<Holdings | null> => {
    if (isSelf) return own(signal);
    if (url === null || phase === 'unreachable') return null;
    return client().call({
      url,
      method: 'GET',
      path: '/v1/replica/files',
      schema: HoldingsSchema,
      timeoutMs: ASK_MS,
      signal,
    });
  };
  return {
    /** One for each member, this one too. */
    answers: async (signal: AbortSignal): Promise<readonly Answer[]> => {
      const answers = await Promise.all(
        observer.feed
          .get()
          .members.map(async (one) => ({ ...one, holdings: await ask(one, signal).catch(() => null) })),
      );
      signal.throwIfAborted();
      return answers;
    },
    /** Bytes as that replica has them. */
    fetch: ({ replicaUrl }: Answer, { sha256, from, to }: Part, signal: AbortSignal): AsyncIterable<Uint8Array> =>
      client().stream({ url: replicaUrl ?? '', path: `/v1/replica/files/${sha256}?from=${from}&to=${to}`, signal }),
  };
};
export type Peers = ReturnType<typeof createPeers>;
/** From one byte of a content up to another. */
export type Part = { readonly sha256: string; readonly from: number; readonly to: number };

export const bytesAt = ({ holdings }: Answer, { sha256 }: FileContent): number => holdings?.held[sha256]?.bytes ?? 0;
export const hasWhole = ({ holdings }: Answer, { sha256, sizeBytes }: FileContent): boolean =>
  holdings?.held[sha256]?.isWhole === true && holdings.held[sha256].bytes === sizeBytes;

/** Whether that is true of more than half of the voters. */
export const isMajority = (answers: readonly Answer[], is: (answer: Answer) => boolean): boolean => {
  const voters = answers.filter(({ role }) => role === 'voter');
  return voters.filter(is).length * 2 > voters.length;
};

/** A file as people see it. */
export const describeFile = (file: FileRecord, answers: readonly Answer[]): StoredFile => {
  const { name, sha256, sizeBytes, row } = file;
  const replicas = answers.map((answer): StoredFile['replicas'][number] => {
    const replica = answer.name;
    const bytes = bytesAt(answer, file);
    if (hasWhole(answer, file)) return { replica, has: 'all', bytes, problem: null };
    if (answer.holdings === null) return { replica, has: 'no-answer', bytes, problem: null };
    return { replica, has: bytes > 0 ? 'part' : 'nothing', bytes, problem: answer.holdings.problems[sha256] ?? null };
  });
  return {
    name,
    sha256,
    sizeBytes,
    phase: row.phase,
    isSafe: row.phase === 'stored' && isMajority(answers, (one) => hasWhole(one, file)),
    createdAt: new Date(row.atMs).toISOString(),
    createdBy: row.by,
    copies: replicas.filter(({ has }) => has === 'all').length,
    replicas,
  };
};

export const nobodyHas = ({ name }: FileContent, what = 'a complete copy'): AppError =>
  new AppError('FILE_UNAVAILABLE', { message: `no reachable replica has ${what} of file ${name}`, data: { name } });
