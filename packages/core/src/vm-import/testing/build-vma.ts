/** Builds VMA files for tests. The layout is written out here, so that it does not share a mistake with the reader. */
import type { Md5 } from '../vma-header';

export type VmaFixture = {
  /** The text of `qemu-server.conf`. */
  readonly config: string;
  /** Further configuration files by name. */
  readonly files?: Readonly<Record<string, string>>;
  /** `name` is for example `drive-scsi0`. `content` is at the start of the device, and zeros follow up to `sizeBytes`. */
  readonly devices: readonly { readonly name: string; readonly content: Uint8Array; readonly sizeBytes?: number }[];
  /** Changes the order of the clusters, or corrupts their list. `id` is the position in `devices`, starting at 1. */
  readonly arrange?: (clusters: Iterable<VmaCluster>) => Iterable<VmaCluster>;
  /** The value of all bytes of the archive's UUID. */
  readonly uuidByte?: number;
};
export type VmaCluster = { readonly id: number; readonly index: number };

const BLOCK_BYTES = 4_096;
const CLUSTER_BYTES = 65_536;
const CLUSTERS_PER_EXTENT = 59;
const BLOBS_OFFSET = 12_288;

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

const concat = (parts: readonly Uint8Array[]): Uint8Array => {
  const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let offset = 0;
  for (const part of parts) {
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
};

const buildHeader = ({ config, files, devices, uuidByte = 7 }: VmaFixture, md5: Md5): Uint8Array => {
  const fixed = new Uint8Array(BLOBS_OFFSET);
  const view = new DataView(fixed.buffer);
  // The offset 0 means "none", so the blob buffer starts with an unused byte.
  let blobs: Uint8Array = new Uint8Array(1);
  const addBlob = (field: number, text: string): void => {
    const bytes = encode(text);
    view.setUint32(field, blobs.length);
    blobs = concat([blobs, Uint8Array.of(bytes.length & 0xff, bytes.length >> 8), bytes]);
  };
  for (const [index, [name, text]] of Object.entries({ 'qemu-server.conf': config, ...files }).entries()) {
    addBlob(2_044 + 4 * index, `${name}\0`);
    addBlob(3_068 + 4 * index, text);
  }
  for (const [index, { name, content, sizeBytes = content.length }] of devices.entries()) {
    addBlob(4_096 + 32 * (index + 1), `${name}\0`);
    view.setBigUint64(4_096 + 32 * (index + 1) + 8, BigInt(sizeBytes));
  }
  const padding = new Uint8Array(-blobs.length & 511);
  fixed.set(encode('VMA\0\0\0\0\x01'));
  fixed.fill(uuidByte, 8, 24);
  view.setUint32(48, BLOBS_OFFSET);
  view.setUint32(52, blobs.length);
  view.setUint32(56, BLOBS_OFFSET + blobs.length + padding.length);
  fixed.set(md5([fixed, blobs, padding]), 32);
  return concat([fixed, blobs, padding]);
};

const buildExtent = ({ devices, uuidByte = 7 }: VmaFixture, clusters: readonly VmaCluster[], md5: Md5): Uint8Array => {
  const header = new Uint8Array(512);
  const view = new DataView(header.buffer);
  const blocks: Uint8Array[] = [];
  for (const [position, { id, index }] of clusters.entries()) {
    const content = devices[id - 1]?.content.subarray(index * CLUSTER_BYTES, (index + 1) * CLUSTER_BYTES);
    let mask = 0;
    for (let block = 0; content !== undefined && block * BLOCK_BYTES < content.length; block += 1) {
      const bytes = content.subarray(block * BLOCK_BYTES, (block + 1) * BLOCK_BYTES);
      if (bytes.every((byte) => byte === 0)) continue;
      mask |= 1 << block;
      blocks.push(concat([bytes, new Uint8Array(BLOCK_BYTES - bytes.length)]));
    }
    view.setUint16(40 + 8 * position, mask);
    view.setUint8(43 + 8 * position, id);
    view.setUint32(44 + 8 * position, index);
  }
  header.set(encode('VMAE'));
  view.setUint16(6, blocks.length);
  header.fill(uuidByte, 8, 24);
  header.set(md5([header]), 24);
  return concat([header, ...blocks]);
};

function* listClusters({ devices }: VmaFixture): Generator<VmaCluster> {
  for (const [position, { content, sizeBytes = content.length }] of devices.entries())
    for (let index = 0; index * CLUSTER_BYTES < sizeBytes; index += 1) yield { id: position + 1, index };
}

/** Yields the header and then each extent, so that a large archive needs little memory. */
export function* generateVma(fixture: VmaFixture, md5: Md5): Generator<Uint8Array> {
  yield buildHeader(fixture, md5);
  const pending: VmaCluster[] = [];
  for (const cluster of fixture.arrange?.(listClusters(fixture)) ?? listClusters(fixture))
    if (pending.push(cluster) === CLUSTERS_PER_EXTENT) yield buildExtent(fixture, pending.splice(0), md5);
  if (pending.length > 0) yield buildExtent(fixture, pending, md5);
}

/** Builds a whole archive in memory. */
export const buildVma = (fixture: VmaFixture, md5: Md5): Uint8Array => concat([...generateVma(fixture, md5)]);
