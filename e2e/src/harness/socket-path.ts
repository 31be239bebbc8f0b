/** Chooses the path of a replica's admin socket, which the kernel limits to about 100 bytes. */
import { hash } from 'node:crypto';
import { lstatSync, mkdirSync } from 'node:fs';
import path from 'node:path';

/** The limit on macOS. That of Linux is 107 bytes. */
const MAX_BYTES = 103;

/**
 * Returns `admin.sock` in the data directory. If that is too long, returns a path in a private directory under /tmp,
 * which is the same in every run.
 * @throws Error if another user could write to that directory.
 */
export const chooseSocketPath = (dataDir: string): string => {
  const preferred = path.join(dataDir, 'admin.sock');
  if (Buffer.byteLength(preferred) <= MAX_BYTES) return preferred;
  const uid = process.getuid?.();
  const dir = `/tmp/quorate-sockets-${uid}`;
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const stats = lstatSync(dir);
  if (!stats.isDirectory() || stats.uid !== uid || (stats.mode & 0o077) !== 0)
    throw new Error(
      `${dir} must be a directory that only you can access. Remove it, or use a folder with a shorter path.`,
    );
  return path.join(dir, `${hash('sha256', dataDir).slice(0, 16)}.sock`);
};
