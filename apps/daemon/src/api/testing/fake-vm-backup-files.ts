/** Fake files in VM backups. Every backup has an ext4 file system with a few files, and an encrypted volume. */
import { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { GuestFile, GuestListing } from '@quorate/core/vm-backups/guest-files';
import type { ApiServices } from '../../platform/rpc/services';

const CONTENT = Buffer.from('127.0.0.1 localhost\n');
const ENCRYPTED = 'disk1 is encrypted with LUKS, and file restore cannot read encrypted volumes';

const toFile = (name: string, type: GuestFile['type'] = 'file'): GuestFile => ({
  name,
  type,
  sizeBytes: type === 'file' ? CONTENT.length : 0,
  modifiedAt: '2026-01-02T03:04:05.000Z',
  linkTarget: type === 'symlink' ? 'usr/bin' : null,
});

const listDirectory = (path: string): GuestFile[] | undefined =>
  ({
    '/disk0p1': [toFile('bin', 'symlink'), toFile('etc', 'directory'), toFile('mail', 'directory')],
    '/disk0p1/etc': [toFile('hosts')],
    '/disk0p1/mail': Array.from({ length: 250 }, (_, index) => toFile(`message-${index}`)),
  })[path];

const list = (path: string, offset: number, limit: number): GuestListing => {
  const empty = { fileSystems: [], files: [], nextCursor: null };
  const fileSystems = [
    { name: 'disk0p1', type: 'ext4', label: 'root', sizeBytes: 2 ** 33, problem: null },
    { name: 'disk1', type: 'crypto_LUKS', label: '', sizeBytes: 2 ** 30, problem: ENCRYPTED },
  ];
  if (path === '/') return { ...empty, kind: 'file-systems', fileSystems, total: fileSystems.length };
  if (path === '/disk0p1/etc/hosts') return { ...empty, kind: 'file', files: [toFile('hosts')], total: 1 };
  if (path === '/disk1') throw new AppError('VOLUME_ENCRYPTED', { message: ENCRYPTED });
  const files = listDirectory(path);
  if (files === undefined) throw new AppError('NOT_FOUND', { message: `${path} does not exist in this backup` });
  const end = offset + limit;
  const nextCursor = end < files.length ? String(end) : null;
  return { ...empty, kind: 'directory', files: files.slice(offset, end), total: files.length, nextCursor };
};

/** The first request for each backup finds it still opening. The archive of a directory is empty. */
export const fakeVmBackupFiles = (): ApiServices['vmBackupFiles'] => {
  const opened = new Set<string>();
  return {
    browse: async ({ id, path, cursor, limit }) => {
      if (opened.has(id)) return list(path, Number(cursor ?? 0), limit);
      opened.add(id);
      return null;
    },
    open: async ({ path }) =>
      list(path, 0, 1).kind === 'file'
        ? { sizeBytes: CONTENT.length, content: Readable.from([CONTENT]) }
        : { sizeBytes: null, content: Readable.from([Buffer.alloc(1_024)]) },
  };
};
