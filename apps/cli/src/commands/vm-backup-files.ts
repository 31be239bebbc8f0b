// Implements `quorate backup files`, which lists and downloads the files in a VM backup.

import { createWriteStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import {
  BrowseVmBackupInputSchema,
  BrowseVmBackupOutputSchema,
  toDownloadName,
  VmBackupDownloadSchema,
} from '@quorate/core/api/vm-backup-files';
import { formatBytes } from '@quorate/core/text/format';
import type { GuestFile, GuestFileSystem, GuestListing } from '@quorate/core/vm-backups/guest-files';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type * as z from 'zod';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatTable } from '../view/table';
import { defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { OVERWRITE_OPTION, renameToOutput, requireWritableOutput, toTemporaryPath } from './output-file';
import { type ListOptions, printPages, withPageOptions } from './paging';

const ID_ARGUMENT = ['<id>', 'ID of the VM backup (see "quorate backup list")'] as const;

/** Repeats the request until the backup is open. Each request waits on the replica. */
const browse = async (
  session: Session,
  client: QuorateClient,
  input: z.input<typeof BrowseVmBackupInputSchema>,
): Promise<GuestListing> => {
  validateInput(BrowseVmBackupInputSchema, input, 'backup files');
  for (let attempt = 1; ; attempt += 1) {
    const { listing } = await client.request(BrowseVmBackupOutputSchema, (api, callOptions) =>
      api.vmBackups.browse.mutate(input, callOptions),
    );
    if (listing !== null) return listing;
    if (attempt === 1) session.terminal.err('Opening the backup. This can take a few minutes the first time.\n');
  }
};

const formatName = ({ name, type, linkTarget }: GuestFile): string =>
  sanitizeLine(linkTarget === null ? name + (type === 'directory' ? '/' : '') : `${name} -> ${linkTarget}`);

const formatListing = ({ kind, fileSystems, files, total }: GuestListing, { terminal }: Session) => {
  if (total === 0) return kind === 'directory' ? 'The directory is empty.\n' : 'The backup has no file systems.\n';
  if (kind === 'file-systems') {
    const table = formatTable<GuestFileSystem>(
      [
        { title: 'PATH', cell: ({ name }) => `/${sanitizeLine(name)}` },
        { title: 'TYPE', cell: ({ type }) => sanitizeLine(type) },
        { title: 'LABEL', cell: ({ label }) => sanitizeLine(label) },
        { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right' },
      ],
      fileSystems,
      terminal,
    );
    return table + fileSystems.map(({ problem }) => (problem ? `Warning: ${sanitizeLine(problem)}\n` : '')).join('');
  }
  return formatTable<GuestFile>(
    [
      { title: 'NAME', cell: formatName },
      { title: 'TYPE', cell: ({ type }) => type },
      { title: 'SIZE', cell: ({ type, sizeBytes }) => (type === 'file' ? formatBytes(sizeBytes) : ''), align: 'right' },
      { title: 'MODIFIED', cell: ({ modifiedAt }) => modifiedAt?.replace(/\.\d+Z$/, 'Z') ?? '' },
    ],
    files,
    terminal,
  );
};

const listCommand: CommandFactory = (run) =>
  withPageOptions(
    defineCommand('list', 'List the file systems or a directory in a VM backup.', [
      'quorate backup files list "$ID"',
      'quorate backup files list "$ID" /disk0p1/etc',
    ]),
  )
    .argument(...ID_ARGUMENT)
    .argument('[directory]', 'directory to list, starting with the name of its file system (default: "/")')
    .action(
      run(async (session, options: ListOptions, [id = '', path = '/']) => {
        const client = await session.connect();
        await printPages<GuestListing>(session, options, {
          read: ({ limit, cursor }) => browse(session, client, { id, path, limit, cursor }),
          merge: (before, next) => ({ ...next, files: before.files.concat(next.files) }),
          view: (listing) => formatListing(listing, session),
        });
      }),
    );

const downloadCommand: CommandFactory = (run) =>
  defineCommand('download', 'Download a file from a VM backup, or a directory as a tar archive.', [
    'quorate backup files download "$ID" /disk0p1/etc/hosts',
    'quorate backup files download "$ID" /disk0p1/var/www --to www.tar',
  ])
    .argument(...ID_ARGUMENT)
    .argument('<source>', 'file or directory in the backup, starting with the name of its file system')
    .option('--to <file>', "output file, with mode 0600 (default: the source's name, in the current directory)")
    .option(...OVERWRITE_OPTION)
    .action(
      run(async (session, { to, force }: { readonly to?: string; readonly force?: boolean }, [id = '', path = '']) => {
        const client = await session.connect();
        const isArchive = (await browse(session, client, { id, path, limit: 1 })).kind !== 'file';
        const file = to ?? toDownloadName(path, isArchive);
        await requireWritableOutput(file, force);
        const { content } = await client.request(VmBackupDownloadSchema, (api, callOptions) =>
          api.vmBackups.download.mutate({ id, path }, callOptions),
        );
        const temporaryPath = toTemporaryPath(file);
        const output = createWriteStream(temporaryPath, { flags: 'wx', mode: 0o600 });
        try {
          await pipeline(client.getFile(content), output, { signal: session.signal });
          await renameToOutput(temporaryPath, file, force);
        } finally {
          await rm(temporaryPath, { force: true });
        }
        const sizeBytes = output.bytesWritten;
        printResult(session, { file, sizeBytes, isArchive }, () => `Wrote ${file} (${formatBytes(sizeBytes)}).\n`);
      }),
    );

export const vmBackupFilesCommand = defineCommandGroup(
  'files',
  'List and download the files in a VM backup, without restoring the VM.',
  [listCommand, downloadCommand],
);
