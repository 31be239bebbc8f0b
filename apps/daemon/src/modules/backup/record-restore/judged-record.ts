import type { KeyValue } from '@quorate/etcd/api';

/** One key: as it must still be when it is written (0: absent), what is written (null: it goes), and what was there. */
export type KeyWrite = {
  readonly key: string;
  readonly expected: bigint;
  readonly value: Uint8Array | null;
  readonly before: Uint8Array | null;
};
/** A user who becomes, or no longer is, an administrator who may sign in. */
export type AdminShift = { readonly id: string; readonly isAdmin: boolean };

export type Judged =
  | { readonly action: 'equal' }
  | { readonly action: 'refused'; readonly reason: string }
  | JudgedWrite;
export type JudgedWrite = {
  readonly action: 'create' | 'change';
  /** Those that change; of one that is made, none. */
  readonly fields: readonly string[];
  /** The record itself first. */
  readonly writes: readonly KeyWrite[];
  readonly admin: AdminShift | null;
};

export type JudgeContext = {
  readonly nowMs: number;
  /** 64 bits that no write had before; the same for a repeated request. */
  readonly mark: (path: string) => bigint;
  /** Other keys, as of the same moments. */
  readonly inSnapshot: (key: string) => Promise<KeyValue | null>;
  readonly inLive: (key: string) => Promise<KeyValue | null>;
};
/** `live` null: it is not there. */
export type RecordPair = { readonly snapshot: KeyValue; readonly live: KeyValue | null };
