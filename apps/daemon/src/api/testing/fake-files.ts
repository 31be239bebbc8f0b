import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { FileContent, StoredFile } from '@quorate/core/api/files';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';

const GIB = 1024 ** 3;
type Has = StoredFile['replicas'][number]['has'];

const fileOf = (content: FileContent, phase: StoredFile['phase'], has: readonly Has[]): StoredFile => {
  const bytesOf = (one: Has): number =>
    ({ all: content.sizeBytes, part: Math.floor(content.sizeBytes / 3), nothing: 0, 'no-answer': 0 })[one];
  const copies = has.filter((one) => one === 'all').length;
  const replicas = has.map((one, at) => ({ replica: `quorate-${at}`, has: one, bytes: bytesOf(one), problem: null }));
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
const sumOf = (bytes: string | Buffer): string => createHash('sha256').update(bytes).digest('hex');

/** Files in memory; what is sent is compared, and an upload of `stuck.bin` never ends. */
export const fakeFiles = (hasPast = false): ApiServices['files'] => {
  const files = new Map<string, StoredFile>();
  const bodies = new Map<string, Buffer>();
  const past = (name: string, sizeBytes: number) => ({ name, sizeBytes, sha256: sumOf(name) });
  const before = [
    fileOf(past('debian-13.iso', 0.75 * GIB), 'stored', ['all', 'all', 'all']),
    fileOf(past('router.qcow2', 2 * GIB), 'stored', ['all', 'all', 'part']),
    fileOf(past('tools.tar.gz', GIB / 8), 'uploading', ['part', 'nothing', 'nothing']),
  ];
  if (hasPast) for (const file of before) files.set(file.name, file);
  const shown = (name: string) => {
    const file = files.get(name);
    if (file === undefined) throw new AppError('NOT_FOUND', { message: `file ${name} does not exist` });
    return { file, content: `/v1/files/${name}/content?sha256=${file.sha256}&ticket=good` };
  };
  return {
    list: async () => ({
      files: [...files.values()],
      usedBytes: [...files.values()].reduce((sum, one) => sum + one.sizeBytes, 0),
      quotaBytes: 32 * GIB,
    }),
    get: async (name) => shown(name),
    upload: async (wanted) => {
      const there = files.get(wanted.name) ?? fileOf(wanted, 'uploading', ['nothing', 'nothing', 'nothing']);
      if (there.sha256 !== wanted.sha256)
        throw new AppError('CONFLICT', { message: `file ${wanted.name} already exists with different content` });
      files.set(wanted.name, there);
      return { ...shown(wanted.name), offset: 0 };
    },
    receive: async ({ name, sha256 }, { content }, signal) => {
      const body = Buffer.concat(await Readable.from({ [Symbol.asyncIterator]: () => content }).toArray());
      if (name === 'stuck.bin') await new Promise((resolve) => signal.addEventListener('abort', resolve));
      signal.throwIfAborted();
      if (sumOf(body) !== sha256)
        throw new AppError('FILE_CORRUPT', { message: 'the uploaded data does not match its SHA-256 checksum' });
      bodies.set(name, body);
      files.set(name, fileOf({ name, sha256, sizeBytes: body.length }, 'stored', ['all', 'all', 'all']));
      return shown(name).file;
    },
    open: async ({ name }) => ({ ...shown(name).file, stream: Readable.from([bodies.get(name)]) }),
    remove: async ({ name }) => {
      files.delete(shown(name).file.name);
      return { name };
    },
  };
};
