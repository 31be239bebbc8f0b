/**
 * The body of an upload for an import, which omits ranges of zeros. The body is a series of extents in ascending order.
 * Each extent is an offset in the part (8 bytes), a length (4 bytes), both big-endian, and that many bytes of data.
 * Everything between two extents is zero. An extent without data only advances the position.
 */
import { AppError } from '../errors/app-error';

/** Bytes of a part. `offset` is the position of `data` in the part. */
export type Extent = { readonly offset: number; readonly data: Uint8Array };

const HEADER_BYTES = 12;
/** Blocks of this size that contain only zeros are omitted. It is the size of a qcow2 cluster. */
const BLOCK_BYTES = 65_536;
const ZEROS = new Uint8Array(BLOCK_BYTES);

export const getExtentEnd = ({ offset, data }: Extent): number => offset + data.length;

/** Returns the part of an extent from `position` onward. The extent must not end before that position. */
export const trimExtent = (extent: Extent, position: number): Extent =>
  extent.offset >= position ? extent : { offset: position, data: extent.data.subarray(position - extent.offset) };

/** Returns the pieces of a body. The data is not copied. */
export const encodeExtents = (extents: readonly Extent[]): Uint8Array[] =>
  extents.flatMap(({ offset, data }) => {
    const header = new DataView(new ArrayBuffer(HEADER_BYTES));
    header.setBigUint64(0, BigInt(offset));
    header.setUint32(8, data.length);
    return [new Uint8Array(header.buffer), data].filter(({ length }) => length > 0);
  });

/**
 * Decodes a body as it arrives. One encoded extent can result in several extents, which are views of the chunks.
 *
 * @param range - No extent may start before `start` or end after `end`.
 * @throws AppError `INVALID_INPUT`, and the errors of `body`.
 */
export async function* decodeExtents(
  body: AsyncIterable<Uint8Array>,
  range: { readonly start: number; readonly end: number },
): AsyncGenerator<Extent> {
  const header = new Uint8Array(HEADER_BYTES);
  const view = new DataView(header.buffer);
  let headerBytes = 0;
  let position = range.start;
  let remainingBytes = 0;
  for await (const chunk of body)
    for (let rest = chunk; rest.length > 0;) {
      const data = rest.subarray(0, remainingBytes || HEADER_BYTES - headerBytes);
      rest = rest.subarray(data.length);
      if (remainingBytes > 0) {
        yield { offset: position, data };
        position += data.length;
        remainingBytes -= data.length;
        continue;
      }
      header.set(data, headerBytes);
      headerBytes = (headerBytes + data.length) % HEADER_BYTES;
      if (headerBytes > 0) continue;
      const offset = Number(view.getBigUint64(0));
      remainingBytes = view.getUint32(8);
      if (offset < position) throw invalidBodyError('its extents are not in ascending order');
      if (offset + remainingBytes > range.end) throw invalidBodyError('an extent exceeds the size of the part');
      position = offset;
      if (remainingBytes === 0) yield { offset, data: new Uint8Array(0) };
    }
  if (headerBytes > 0 || remainingBytes > 0) throw invalidBodyError('its last extent is incomplete');
}

/** Returns the content of extents as one stream, with zeros in the gaps. */
export async function* fillGaps(extents: AsyncIterable<Extent>): AsyncGenerator<Uint8Array> {
  let position = 0;
  for await (const extent of extents) {
    yield* generateZeros(extent.offset - position);
    if (extent.data.length > 0) yield extent.data;
    position = getExtentEnd(extent);
  }
}

export function* generateZeros(bytes: number): Generator<Uint8Array> {
  for (let remaining = bytes; remaining > 0; remaining -= ZEROS.length) yield ZEROS.subarray(0, remaining);
}

/** Returns the runs of blocks in an extent that are not entirely zero. */
export const omitZeros = ({ offset, data }: Extent): Extent[] => {
  const runs: { start: number; end: number }[] = [];
  for (let start = 0; start < data.length; start += BLOCK_BYTES) {
    const end = Math.min(start + BLOCK_BYTES, data.length);
    if (isZero(data.subarray(start, end))) continue;
    const last = runs.at(-1);
    if (last?.end === start) last.end = end;
    else runs.push({ start, end });
  }
  return runs.map(({ start, end }) => ({ offset: offset + start, data: data.subarray(start, end) }));
};

const isZero = (block: Uint8Array): boolean => {
  const view = new DataView(block.buffer, block.byteOffset, block.length);
  const wholeWordBytes = block.length - (block.length % 4);
  for (let index = 0; index < wholeWordBytes; index += 4) if (view.getInt32(index, true) !== 0) return false;
  return block.subarray(wholeWordBytes).every((byte) => byte === 0);
};

const invalidBodyError = (reason: string): AppError =>
  new AppError('INVALID_INPUT', {
    message: `the body of the upload is invalid, because ${reason}`,
    hint: 'Each extent is an offset (8 bytes), a length (4 bytes) and the data. See the guide "Import a VM".',
  });
