import { createHash } from 'node:crypto';

/** etcd appends a footer to each snapshot that contains the SHA-256 hash of all preceding bytes. */
const FOOTER_BYTES = 32;

export type SnapshotDigest = {
  readonly sizeBytes: number;
  /** The hex-encoded hash of the entire snapshot, including the footer. */
  readonly sha256: string;
  /** True if the footer matches the preceding bytes. */
  readonly hasValidFooter: boolean;
};

export type SnapshotHasher = {
  readonly add: (chunk: Uint8Array) => void;
  /** Computes, adds and returns the footer that etcd would append. Use this for a database that has no footer. */
  readonly addFooter: () => Buffer;
  /** Returns the result. Call this only once, after the last chunk. */
  readonly end: () => SnapshotDigest;
};

/** Creates an incremental hasher for a snapshot stream, which also verifies the snapshot's footer. */
export const createSnapshotHasher = (): SnapshotHasher => {
  const hash = createHash('sha256');
  let sizeBytes = 0;
  /** The last bytes seen, which may be the footer. */
  let tail = Buffer.alloc(0);
  return {
    add: (chunk) => {
      sizeBytes += chunk.length;
      if (chunk.length >= FOOTER_BYTES) {
        hash.update(tail).update(chunk.subarray(0, chunk.length - FOOTER_BYTES));
        tail = Buffer.from(chunk.subarray(chunk.length - FOOTER_BYTES));
        return;
      }
      const combined = Buffer.concat([tail, chunk]);
      const footerStart = Math.max(0, combined.length - FOOTER_BYTES);
      hash.update(combined.subarray(0, footerStart));
      tail = combined.subarray(footerStart);
    },
    addFooter: () => {
      hash.update(tail);
      tail = hash.copy().digest();
      sizeBytes += tail.length;
      return tail;
    },
    end: () => {
      const hasValidFooter =
        tail.length === FOOTER_BYTES && sizeBytes > FOOTER_BYTES && hash.copy().digest().equals(tail);
      return { sizeBytes, sha256: hash.update(tail).digest('hex'), hasValidFooter };
    },
  };
};
