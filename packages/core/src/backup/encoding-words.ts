import type { SnapshotEncoding } from './encoding';

/** "gzip, AES-256-GCM under cluster key 0123456789abcdef". */
export const encodingWords = ({ compression, keyId }: Pick<SnapshotEncoding, 'compression' | 'keyId'>): string =>
  [compression === 'none' ? '' : compression, keyId === null ? '' : `AES-256-GCM with cluster key ${keyId}`]
    .filter((part) => part !== '')
    .join(', ');
