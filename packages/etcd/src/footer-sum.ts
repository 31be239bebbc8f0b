import { createHash } from 'node:crypto';

/** The SHA-256 of all before it, which etcd appends. */
const FOOTER_BYTES = 32;

export type FooterSum = {
  readonly sizeBytes: number;
  /** Of everything, hex. */
  readonly sha256: string;
  /** Whether it ends with the hash of what precedes it: nothing was lost on the way. */
  readonly isWhole: boolean;
};

export type RunningSum = {
  readonly add: (chunk: Uint8Array) => void;
  /** For a database without one: adds the footer that etcd would append, and returns it. */
  readonly addFooter: () => Buffer;
  /** Once, at the end. */
  readonly end: () => FooterSum;
};

/** Hashes a snapshot that comes in pieces, and compares the last bytes with the hash of what precedes them. */
export const createFooterSum = (): RunningSum => {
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
      const both = Buffer.concat([tail, chunk]);
      const cut = Math.max(0, both.length - FOOTER_BYTES);
      hash.update(both.subarray(0, cut));
      tail = both.subarray(cut);
    },
    addFooter: () => {
      hash.update(tail);
      tail = hash.copy().digest();
      sizeBytes += tail.length;
      return tail;
    },
    end: () => {
      const isWhole = tail.length === FOOTER_BYTES && sizeBytes > FOOTER_BYTES && hash.copy().digest().equals(tail);
      return { sizeBytes, sha256: hash.update(tail).digest('hex'), isWhole };
    },
  };
};
