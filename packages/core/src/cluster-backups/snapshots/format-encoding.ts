import type { SnapshotEncoding } from './encoding';

/** Describes a snapshot's encoding for display, for example "gzip, age with cluster key 0123456789abcdef". */
export const formatEncoding = ({ compression, keyId }: Pick<SnapshotEncoding, 'compression' | 'keyId'>): string =>
  [compression === 'none' ? '' : compression, keyId === null ? '' : `age with cluster key ${keyId}`]
    .filter((part) => part !== '')
    .join(', ');
