// Implements `quorate image`, which imports, lists and deletes the disk and ISO images that VMs are created from.

import { hash } from 'node:crypto';
import {
  CopyImageInputSchema,
  IMAGE_PART,
  type Image,
  type ImageTask,
  ImageTaskSchema,
  ImportImageInputSchema,
  imageKind,
  REDUNDANT_CONDITION,
} from '@quorate/core/api/images';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import {
  type ImageDefaults,
  ImageDefaultsSchema,
  type SourceFormat,
  SourceFormatSchema,
} from '@quorate/core/vms/image';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type * as z from 'zod';
import type { QuorateClient } from '../client';
import { openLocalFile } from '../import-sources/local-file';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { getLabelLines, LABELS_COLUMN, NAME_COLUMN } from '../view/labels';
import { createProgressDisplay } from '../view/progress';
import { type Column, formatKeyValues, formatTable } from '../view/table';
import { confirm, defineCommand, printResult, validateInput } from './command';
import { imageCatalogCommand, imageFetchCommand } from './image-catalog';
import { uploadSource } from './import-upload';
import { withLabelOptions } from './labels';
import { defineResourceCommand } from './resource-commands';
import { getResource, updateResource } from './resource-requests';
import { followTask, NO_WAIT_OPTION, type TaskOptions, YES_OPTION } from './vm-task';

type CreateOptions = TaskOptions &
  Partial<Record<'file' | 'clusterFile' | 'url' | 'vm' | 'disk' | 'sha256' | 'sha512' | 'node' | 'pool', string>> &
  Pick<ImageDefaults, 'arch' | 'firmware' | 'profile' | 'user'> & {
    readonly format?: SourceFormat;
    readonly public?: true;
  };

const NAME_ARGUMENT = ['<image>', 'name of the image'] as const;
const PUBLIC_OPTION = ['--public', 'let all projects use the image'] as const;

const CATALOG_HINT = 'Debian, Ubuntu and other images are downloaded on first use. See "quorate image catalog list".\n';

const formatSize = (amount: number | null): string => (amount === null ? '-' : formatBytes(amount));

const formatSource = ({ metadata, spec, status }: Image): string => {
  if (metadata.isBuiltIn) return 'built in';
  if (spec.vm !== undefined) return `VM ${spec.vm}`;
  return sanitizeLine(spec.url ?? status.file ?? 'uploaded file');
};
const formatDefaults = (defaults: ImageDefaults = {}): string | null =>
  Object.entries(defaults)
    .map(([key, value]) => `${key.replace(/Bytes$/, '')}=${typeof value === 'number' ? formatBytes(value) : value}`)
    .join(', ') || null;

const formatImage = (image: Image): string => {
  const { status } = image;
  return formatKeyValues([
    ['Name', image.metadata.fullName],
    ...getLabelLines(image),
    ['State', status.phase],
    ['Redundancy', status.conditions.find(({ type }) => type === REDUNDANT_CONDITION)?.message ?? null],
    ['Public', status.isPublic ? 'yes' : 'no'],
    ['Format', status.format],
    ['Size', status.sizeBytes === null ? null : formatBytes(status.sizeBytes)],
    ['Virtual size', status.virtualBytes === null ? null : formatBytes(status.virtualBytes)],
    ['SHA-256', status.sha256],
    ['Source', formatSource(image)],
    ['VM defaults', formatDefaults(status.defaults)],
    ['Used by VMs', status.vms.join(', ') || 'none'],
    ['Job', status.jobId],
  ]);
};

const COLUMNS: readonly Column<Image>[] = [
  NAME_COLUMN,
  { title: 'STATE', cell: ({ status }) => status.phase },
  { title: 'FORMAT', cell: ({ status }) => status.format ?? '-' },
  { title: 'SIZE', cell: ({ status }) => formatSize(status.sizeBytes), align: 'right' },
  { title: 'VIRTUAL SIZE', cell: ({ status }) => formatSize(status.virtualBytes), align: 'right' },
  { title: 'SHA-256', cell: ({ status }) => status.sha256?.slice(0, 12) ?? '-', extra: 1 },
  { title: 'VMS', cell: ({ status }) => String(status.vms.length), align: 'right' },
  { title: 'PUBLIC', cell: ({ status }) => (status.isPublic ? 'yes' : 'no'), isWideOnly: true },
  { title: 'CREATED BY', cell: ({ metadata }) => metadata.createdBy ?? '-', isWideOnly: true },
  { title: 'SOURCE', cell: formatSource, isWideOnly: true },
  LABELS_COLUMN,
];

const createImage = async (
  session: Session,
  { wait, file: localFile, clusterFile, ...rest }: CreateOptions,
  name: string,
): Promise<void> => {
  const { url, vm, disk, sha256, sha512, format, node, pool, arch, firmware, profile, user } = rest;
  if (
    [localFile, clusterFile, url, vm].filter((source) => source !== undefined).length !== 1 ||
    (url !== undefined && (sha256 ?? sha512) === undefined)
  )
    throw new AppError('INVALID_INPUT', {
      message: 'an image requires exactly one source',
      hint: 'Use --file, --cluster-file, --vm, or --url together with --sha256 or --sha512.',
    });
  validateInput(imageKind.namedSchema, { name }, 'image create');
  const defaults = Object.entries({ arch, firmware, profile, user }).filter(([, value]) => value !== undefined);
  const spec = {
    ...{ format, node, pool },
    ...(localFile === undefined && { url, vm, file: clusterFile }),
    ...(disk !== undefined && { disk: Number(disk) }),
    sha256: sha256?.toLowerCase(),
    sha512: sha512?.toLowerCase(),
    ...(rest.public && { isPublic: true }),
    defaults: defaults.length === 0 ? undefined : Object.fromEntries(defaults),
  };
  const input = validateInput(imageKind.createSchema, { metadata: { name }, spec }, 'image create');
  const client = await session.connect();
  const task =
    localFile === undefined
      ? await client.request(ImageTaskSchema, (api, callOptions) => api.images.create.mutate(input, callOptions))
      : await uploadImage(session, client, { path: localFile, metadata: { name }, spec });
  if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  const image = await getResource(session, imageKind, name);
  printResult(session, image, () => formatImage(image));
};

/** Starts or resumes the import of a local file, and returns when its job has succeeded. */
const uploadImage = async (
  session: Session,
  client: QuorateClient,
  { path, ...request }: Omit<z.input<typeof ImportImageInputSchema>, 'upload'> & { readonly path: string },
): Promise<ImageTask> => {
  const { sizeBytes, version, readPart } = await openLocalFile(path, 'Check the path and the permissions of the file.');
  const resumeKey = version === null ? undefined : hash('sha256', JSON.stringify([version, request]));
  const input = validateInput(ImportImageInputSchema, { ...request, upload: { sizeBytes, resumeKey } }, path);
  const task = await client.request(ImageTaskSchema, (api, callOptions) =>
    api.images.import.mutate(input, callOptions),
  );
  const parts = [{ id: IMAGE_PART, read: (from: number) => readPart({ offset: 0, length: sizeBytes }, from) }];
  const display = createProgressDisplay(session.terminal);
  await uploadSource(session, client, { router: 'images', task, source: { parts, version }, display });
  return task;
};

const defaultOption = (field: 'arch' | 'firmware' | 'profile', description: string): Option =>
  new Option(`--${field} <${field}>`, description).choices(ImageDefaultsSchema.shape[field].unwrap().options);

const createCommand: CommandFactory = (run) =>
  defineCommand(
    'create',
    'Import a qcow2, raw, ISO, VMDK, VHD, VHDX or VDI image, or save a stopped VM as an image. The file may be compressed with gzip, xz or zstd. To resume an interrupted upload, run the same command again.',
    [
      'quorate image create debian-13 --file debian-13-genericcloud-amd64.qcow2',
      'quorate image create installer --url https://example.net/installer.iso --sha256 "$SUM"',
      'quorate image create web-template --vm web1',
    ],
  )
    .argument('<name>', 'name of the new image')
    .option('--file <path>', 'local file to upload; the command then always waits for the import')
    .option(
      '--cluster-file <name>',
      'use a file that is already in the cluster (see "quorate file list"); deleting the image does not delete the file',
    )
    .option('--url <url>', 'URL from which a host downloads the image; requires a checksum')
    .option('--vm <name>', 'stopped VM to save as an image')
    .option('--disk <position>', 'disk of that VM, starting at 0; required if the VM has several disks')
    .option('--sha256 <hex>', 'expected SHA-256 checksum of the file')
    .option('--sha512 <hex>', 'expected SHA-512 checksum of the file')
    .addOption(
      new Option(
        '--format <format>',
        'expected format of the image; required for a raw image that is not bootable',
      ).choices(SourceFormatSchema.options),
    )
    .option('--node <name>', 'preferred host for the import')
    .option('--pool <name>', 'storage pool that gets the first copy (default: local)')
    .addOption(defaultOption('arch', 'CPU architecture of VMs from this image'))
    .addOption(defaultOption('firmware', 'firmware of VMs from this image (default: detected from the image)'))
    .addOption(defaultOption('profile', 'hardware profile of VMs from this image'))
    .option('--user <name>', 'default user of VMs from this image')
    .option(...PUBLIC_OPTION)
    .option(...NO_WAIT_OPTION)
    .action(run((session, options: CreateOptions, [name = '']) => createImage(session, options, name)));

const setCommand: CommandFactory = (run) =>
  defineCommand('set', 'Make an image of the default project public or private.', [
    'quorate image set debian-13 --public',
  ])
    .argument(...NAME_ARGUMENT)
    .option(...PUBLIC_OPTION)
    .option('--private', 'let only the default project use the image')
    .action(
      run(async (session, options: { readonly public?: true; readonly private?: true }, [name = '']) => {
        if (options.public === options.private)
          throw new AppError('INVALID_INPUT', { message: 'specify either --public or --private' });
        const image = await updateResource(session, imageKind, { name, spec: { isPublic: options.public ?? false } });
        const visibility = image.status.isPublic ? 'public' : 'private';
        printResult(session, image, () => `Image ${image.metadata.fullName} is now ${visibility}.\n`);
      }),
    );

const copyCommand: CommandFactory = (run) =>
  defineCommand(
    'copy',
    'Copy an image to a storage pool of a host, to keep a second copy or to make the first VM there start sooner.',
    ['quorate image copy debian-13 --node node2'],
  )
    .argument(...NAME_ARGUMENT)
    .requiredOption('--node <name>', 'host that gets the copy')
    .option('--pool <name>', 'storage pool on that host (default: local)')
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, { wait, node = '', pool }: TaskOptions & { node?: string; pool?: string }, [name = '']) => {
        const input = validateInput(CopyImageInputSchema, { name, node, pool }, 'image copy');
        const client = await session.connect();
        const task = await client.request(ImageTaskSchema, (api, callOptions) =>
          api.images.copy.mutate(input, callOptions),
        );
        if (wait) await followTask(session, client, task.jobId);
        printResult(session, task, () => (wait ? `Copied image ${name} to host ${node}.\n` : `${task.jobId}\n`));
      }),
    );

const deleteCommand: CommandFactory = (run) =>
  defineCommand(
    'delete',
    'Delete an image and its copies in all storage pools. An image that a VM uses cannot be deleted.',
    ['quorate image delete debian-13 --yes'],
  )
    .argument(...NAME_ARGUMENT)
    .option(...YES_OPTION)
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, { wait, yes }: TaskOptions & { readonly yes?: boolean }, [name = '']) => {
        validateInput(imageKind.namedSchema, { name }, 'image delete');
        const client = await session.connect();
        if (!yes)
          await confirm(session, {
            expected: name,
            operation: `deleting image ${name}`,
            action: 'delete this image from all storage pools',
            pastParticiple: 'deleted',
          });
        const task = await client.request(ImageTaskSchema, (api, callOptions) =>
          api.images.delete.mutate({ name, confirm: name }, callOptions),
        );
        if (wait) await followTask(session, client, task.jobId);
        printResult(session, task, () => (wait ? `Deleted image ${name}.\n` : `${task.jobId}\n`));
      }),
    );

export const imageCommand = defineResourceCommand(imageKind, {
  description: 'Manage disk images and ISO images for VMs.',
  formatList: (images, { terminal }) => formatTable(COLUMNS, images, terminal),
  formatDetails: formatImage,
  list: { description: 'List disk images and ISO images.', hint: CATALOG_HINT },
  show: { description: 'Show an image and the VMs that use it.', examples: ['quorate image show tiny'] },
  subcommands: ({ list, show }) => [
    list,
    show,
    createCommand,
    withLabelOptions(imageKind, setCommand),
    imageFetchCommand,
    imageCatalogCommand,
    copyCommand,
    deleteCommand,
  ],
});
