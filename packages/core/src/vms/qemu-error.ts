/**
 * Classifies the failures of QEMU and its tools. They exit with status 1 after every failure, and report an error number
 * only as the C library's text for it.
 */
import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import { STORAGE_WAIT } from './transient-error';

/** The texts of ETIMEDOUT, ESHUTDOWN (a blocklisted Ceph client), ENOTCONN, EHOSTUNREACH and ENETUNREACH. */
const NO_CONNECTION =
  /: (Connection timed out|Cannot send after transport endpoint shutdown|Transport endpoint is not connected|No route to host|Network is unreachable)/;
/** A failure to open an RBD image is final only with ENOENT, EPERM, EACCES or EINVAL. Source: QEMU's block/rbd.c. */
const RBD_NOT_OPENED =
  /error (connecting|opening pool|reading header from)[^:]*: (?!No such file|Operation not permitted|Permission denied|Invalid argument)/;

/** Creates a `QEMU_FAILED` error from a message that quotes QEMU. It is retried if the storage did not respond. */
export const toQemuError = (message: string, { cause }: { readonly cause?: unknown } = {}): AppError =>
  NO_CONNECTION.test(message) || RBD_NOT_OPENED.test(message)
    ? new AppError('QEMU_FAILED', {
        message,
        hint: advice`The storage did not respond. Check it with ${step('show-storage')}, or on your own storage server.`,
        data: STORAGE_WAIT,
        cause,
      })
    : new AppError('QEMU_FAILED', { message, cause });
