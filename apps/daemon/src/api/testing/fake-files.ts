import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { FileContent, StoredFile } from '@quorate/core/api/files';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';

const GIB = 1024 ** 3;
type CopyState = StoredFile['replicas'][number]['has'];

const buildFile = (content: FileContent, phase: StoredFile['phase'], copyStates: readonly CopyState[]): StoredFile => {
  const storedBytes = (state: CopyState): number =>
    ({ all: content.sizeBytes, part: Math.floor(content.sizeBytes / 3), nothing: 0, 'no-response': 0 })[state];
  const copies = copyStates.filter((state) => state === 'all').length;
  const replicas = copyStates.map((state, index) => ({
    replica: `quorate-${index}`,
    has: state,
    bytes: storedBytes(state),
    problem: null,
  }));
  return {
    ...content,
    phase,
    isSafe: phase === 'stored' && copies > 1,
    createdAt: new Date().toISOString(),
    createdBy: 'ada',
    copies,
    replicas,
  };
};
const sha256Hex = (bytes: string | Buffer): string => createHash('sha256').update(bytes).digest('hex');

/**
 * Creates an in-memory service for replicated files. It verifies the checksum of uploads, and an upload of `stuck.bin`
 * hangs until it is aborted. `hasSampleData` adds example files.
 */
export const fakeFiles = (hasSampleData = false): ApiServices['files'] => {
  const files = new Map<string, StoredFile>();
  const bodies = new Map<string, Buffer>();
  const sampleContent = (name: string, sizeBytes: number) => ({ name, sizeBytes, sha256: sha256Hex(name) });
  const sampleFiles = [
    buildFile(sampleContent('debian-13.iso', 0.75 * GIB), 'stored', ['all', 'all', 'all']),
    buildFile(sampleContent('router.qcow2', 2 * GIB), 'stored', ['all', 'all', 'part']),
    buildFile(sampleContent('tools.tar.gz', GIB / 8), 'uploading', ['part', 'nothing', 'nothing']),
  ];
  if (hasSampleData) for (const file of sampleFiles) files.set(file.name, file);
  const getFile = (name: string) => {
    const file = files.get(name);
    if (file === undefined) throw new AppError('NOT_FOUND', { message: `file ${name} does not exist` });
    return { file, content: `/v1/files/${name}/content?sha256=${file.sha256}&ticket=good` };
  };
  return {
    list: async () => ({
      files: [...files.values()],
      usedBytes: [...files.values()].reduce((sum, stored) => sum + stored.sizeBytes, 0),
      quotaBytes: 32 * GIB,
    }),
    get: async (name) => getFile(name),
    upload: async (request) => {
      const file = files.get(request.name) ?? buildFile(request, 'uploading', ['nothing', 'nothing', 'nothing']);
      if (file.sha256 !== request.sha256)
        throw new AppError('CONFLICT', { message: `file ${request.name} already exists with different content` });
      files.set(request.name, file);
      return { ...getFile(request.name), offset: 0 };
    },
    receive: async ({ name, sha256 }, { content }, signal) => {
      const copies: Buffer[] = [];
      // A block is valid only until the next one is requested.
      for await (const block of { [Symbol.asyncIterator]: () => content }) copies.push(Buffer.from(block));
      const body = Buffer.concat(copies);
      if (name === 'stuck.bin') await new Promise((resolve) => signal.addEventListener('abort', resolve));
      signal.throwIfAborted();
      if (sha256Hex(body) !== sha256)
        throw new AppError('FILE_CORRUPT', { message: 'the uploaded data does not match its SHA-256 checksum' });
      bodies.set(name, body);
      files.set(name, buildFile({ name, sha256, sizeBytes: body.length }, 'stored', ['all', 'all', 'all']));
      return getFile(name).file;
    },
    open: async ({ name }) => ({ ...getFile(name).file, stream: Readable.from([bodies.get(name)]) }),
    remove: async ({ name }) => {
      files.delete(getFile(name).file.name);
      return { name };
    },
  };
};
