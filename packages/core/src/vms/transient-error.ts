import type { AppError } from '../errors/app-error';
import { getErrorDefinition } from '../errors/codes';

const TRANSIENT_CODES = ['TIMEOUT', 'HOST_UNREACHABLE', 'FILE_UNAVAILABLE', 'CLONE_SUSPENDED', 'REPOSITORY_LOCKED'];

/**
 * Returns true if work on a VM, a backup, an image or a pool may succeed when it is repeated. An explicit
 * `data.isFinal` overrides the classification by error code.
 */
export const isTransientError = ({ code, data }: AppError): boolean =>
  typeof data.isFinal === 'boolean'
    ? !data.isFinal
    : getErrorDefinition(code).http === 503 || TRANSIENT_CODES.includes(code);

/** The `data` of an error that means only that the storage has not responded. The request may still take effect. */
export const STORAGE_WAIT = { isFinal: false, isStorageWait: true } as const;

/** Returns true if the work waits for its storage, which users see as a delay and not as a failure. */
export const isStorageWait = ({ data }: AppError): boolean => data['isStorageWait'] === true;
