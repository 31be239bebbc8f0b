import type { StoredFile } from '../api/files';

export type FileState = 'stored' | 'too few copies' | 'no copy' | 'being copied' | 'upload not finished';

/** How a file stands, and what is the matter with each replica that lacks it; in the same words on the page and at a terminal. Pure. */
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
  const lacks = replicas.flatMap(({ replica, has, bytes, problem }) => {
    const words = { all: null, part: `has ${percent(bytes)}`, nothing: 'has no copy', 'no-answer': 'is unreachable' }[
      has
    ];
    return words === null ? [] : [`${replica} ${words}${problem === null || copies === 0 ? '' : ` (${problem})`}`];
  });
  const few = phase === 'copying' ? 'being copied' : 'too few copies';
  return { state: isSafe ? 'stored' : copies === 0 ? 'no copy' : few, detail: lacks.join(', ') };
};
