import type { VmImportStatus } from '@quorate/core/api/vm-import';
import { AppError } from '@quorate/core/errors/app-error';
import { MIB } from '@quorate/core/units';
import { decodeExtents, getExtentEnd } from '@quorate/core/vm-import/extents';
import { describe, expect, it } from 'vitest';
import { toResponseError } from './exchange';
import { type ReadPart, type UploadImportPorts, uploadImport } from './upload-import';

const SIZE = 80 * MIB;
/** Every second MiB is zero. */
const CONTENT = new Uint8Array(SIZE);
for (let offset = 0; offset < SIZE; offset += 2 * MIB) CONTENT.fill(1 + offset / MIB, offset, offset + MIB);

/** Uploads to a fake node. `afterExtent` can throw to interrupt a request, and can move the node's position. */
const upload = async (afterExtent: (node: { offset: number }) => void = () => undefined, maxBodyBytes = SIZE) => {
  const node = {
    offset: 0,
    isDone: false,
    content: new Uint8Array(SIZE),
    sentBytes: 0,
    releasedBytes: 0,
    opened: [] as number[],
  };
  const getStatus = async (): Promise<VmImportStatus> => ({
    ...{ name: 'web', node: 'n1', jobId: '1', resumeKey: null, progress: null },
    position: node.isDone ? { state: 'received' } : { state: 'receiving', part: 'disk', offset: node.offset },
  });
  const send: UploadImportPorts['send'] = async (path, pieces) => {
    const query = new URL(path, 'https://replica').searchParams;
    expect(Number(query.get('offset'))).toBe(node.offset);
    if (pieces.reduce((sum, { length }) => sum + length, 0) > maxBodyBytes)
      throw toResponseError(new Response('<html>', { status: 413 }), undefined, 'https://proxy');
    const body = (async function* () {
      yield* pieces;
    })();
    for await (const extent of decodeExtents(body, { start: node.offset, end: SIZE })) {
      node.content.set(extent.data, extent.offset);
      node.offset = getExtentEnd(extent);
      node.sentBytes += extent.data.length;
      afterExtent(node);
    }
    node.isDone = query.get('isLast') === 'true';
    return getStatus();
  };
  const read: ReadPart = async function* (start) {
    node.opened.push(start);
    for (let offset = start; offset < SIZE; offset += MIB) {
      const data = CONTENT.slice(offset, offset + MIB);
      // Data that is released too early would arrive as this value.
      const release = () => {
        data.fill(255);
        node.releasedBytes += MIB;
      };
      yield { offset, data, release };
    }
  };
  const ports = { getStatus, send, onStatus: () => undefined, sleep: async () => undefined };
  const isComplete = await uploadImport(
    { router: 'vms', name: 'web', jobId: '1', parts: [{ id: 'disk', read }] },
    ports,
  );
  return { ...node, content: undefined, isComplete, isEqual: Buffer.compare(node.content, CONTENT) === 0 };
};

describe('uploadImport', () => {
  it('sends no zeros, and continues after lost connections without reading or sending anything twice', async () => {
    const result = await upload(({ offset }) => {
      if (offset % (3 * MIB) === 0) throw new AppError('DAEMON_UNREACHABLE', { message: 'the replica has died' });
    });
    expect(result).toMatchObject({ isComplete: true, isEqual: true, sentBytes: SIZE / 2, opened: [0] });
    // The buffers of the last batch are not needed again.
    expect(result.releasedBytes).toBe(SIZE - 8 * MIB);
  });

  it('reads the part again if the node has restarted', async () => {
    let hasRestarted = false;
    const result = await upload((node) => {
      if (hasRestarted || node.offset < 70 * MIB) return;
      hasRestarted = true;
      node.offset = 0;
      throw new AppError('NODE_UNREACHABLE', { message: 'the node has restarted' });
    });
    expect(result).toMatchObject({ isComplete: true, isEqual: true, opened: [0, 0] });
  });

  it('sends smaller requests through a proxy that limits their size, and names a limit that is too low', async () => {
    const result = await upload(undefined, MIB);
    expect(result).toMatchObject({ isComplete: true, isEqual: true, sentBytes: SIZE / 2, opened: [0] });
    await expect(upload(undefined, 1_000)).rejects.toMatchObject({
      code: 'PAYLOAD_TOO_LARGE',
      hint: expect.stringContaining('client_max_body_size'),
    });
  });

  it('gives up after repeated rejections, and stops when the job has ended', async () => {
    const rejectWith = (code: 'FORBIDDEN' | 'NOT_FOUND') =>
      upload((node) => {
        node.offset = 0;
        throw new AppError(code, { message: 'rejected' });
      });
    await expect(rejectWith('FORBIDDEN')).rejects.toMatchObject({ code: 'FORBIDDEN' });
    expect(await rejectWith('NOT_FOUND')).toMatchObject({ isComplete: false });
  });
});
