import type { StoredFile } from '../api/files';

export type FileState = 'stored' | 'too few copies' | 'no copy' | 'being copied' | 'upload not finished';

/**
 * Describes the replication state of a file, and the problem on each replica that has no complete copy. The dashboard
 * and the CLI both show this text.
 */
export const describeCopies = ({
  phase,
  isSafe,
  copies,
  sizeBytes,
  replicas,
}: StoredFile): { readonly state: FileState; readonly detail: string } => {
  const percent = (bytes: number): string => `${Math.floor((100 * bytes) / Math.max(1, sizeBytes))}%`;
  if (phase === 'uploading')
    return {
      state: 'upload not finished',
      detail: `${percent(Math.max(0, ...replicas.map(({ bytes }) => bytes)))} received`,
    };
  const problems = replicas.flatMap(({ replica, has, bytes, problem }) => {
    const status = {
      all: null,
      part: `has ${percent(bytes)}`,
      nothing: 'has no copy',
      'no-response': 'is unreachable',
    }[has];
    return status === null ? [] : [`${replica} ${status}${problem === null || copies === 0 ? '' : ` (${problem})`}`];
  });
  const partialState = phase === 'copying' ? 'being copied' : 'too few copies';
  const unsafeState = copies === 0 ? 'no copy' : partialState;
  return { state: isSafe ? 'stored' : unsafeState, detail: problems.join(', ') };
};
