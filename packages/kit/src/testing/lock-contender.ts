/**
 * A child process for the file lock tests. When it receives input, it tries to acquire the lock at `argv[2]`, prints
 * the result, and holds the lock until it is killed.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { acquireLock } from '../file-lock';

process.stdout.write('waiting\n');
process.stdin.once('data', () => {
  acquireLock(process.argv[2] ?? '').then(
    () => process.stdout.write('won\n'),
    (error: unknown) =>
      process.stdout.write(
        isAppError(error, 'DATA_DIR_LOCKED') ? `locked by ${error.data.pid}\n` : `${String(error)}\n`,
      ),
  );
});
