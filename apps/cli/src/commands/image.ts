// Implements `quorate image`, which imports, lists and deletes the disk and ISO images that VMs are created from.

import { NamedFileSchema } from '@quorate/core/api/files';
import {
  AddImageInputSchema,
  type Image,
  type ImageFormat,
  ImageFormatSchema,
  ImageSchema,
  ImageTaskSchema,
  imageFileName,
  ListImagesOutputSchema,
  NamedImageSchema,
} from '@quorate/core/api/images';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { formatBytes } from '../view/format';
import { formatSelected, getLabelLines, LABELS_COLUMN } from '../view/labels';
import { formatKeyValues, formatTable, sanitizeLine } from '../view/table';
import { type CommandFactory, confirm, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { uploadFile } from './file';
import { imageCatalogCommand, imageFetchCommand } from './image-catalog';
import { defineLabelCommand, SELECTOR_OPTION, type SelectorOptions } from './labels';
import { followTask, NO_WAIT_OPTION, type TaskOptions, YES_OPTION } from './vm-task';

type CreateOptions = TaskOptions &
  Partial<Record<'file' | 'clusterFile' | 'url' | 'sha256', string>> & { readonly format?: ImageFormat };

const NAME_ARGUMENT = ['<image>', 'name of the image'] as const;

const CATALOG_HINT = 'Debian, Ubuntu and other images are downloaded on first use. See "quorate image catalog list".\n';

const formatSize = (amount: number | null): string => (amount === null ? '-' : formatBytes(amount));
const listImages = (client: QuorateClient, selector?: string) =>
  client.request(ListImagesOutputSchema, (api, callOptions) => api.images.list.query({ selector }, callOptions));
const getImage = (client: QuorateClient, name: string) =>
  client.request(ImageSchema, (api, callOptions) => api.images.get.query({ name }, callOptions));

const formatImage = (image: Image): string =>
  formatKeyValues([
    ['Name', image.name],
    ...getLabelLines(image),
    ['State', image.phase],
    ['Format', image.format],
    ['Size', image.sizeBytes === null ? null : formatBytes(image.sizeBytes)],
    ['Virtual size', image.virtualBytes === null ? null : formatBytes(image.virtualBytes)],
    ['SHA-256', image.sha256],
    ['File', image.file ?? 'none (built-in image)'],
    ['Source URL', image.url && sanitizeLine(image.url)],
    ['Used by VMs', image.vms.join(', ') || 'none'],
    ['Job', image.jobId],
  ]);

const listCommand: CommandFactory = (run) =>
  defineCommand('list', 'List disk images and ISO images.', ['quorate image list'])
    .option(...SELECTOR_OPTION)
    .action(
      run(async (session, { selector }: SelectorOptions) => {
        const list = await listImages(await session.connect(), selector);
        const view = () =>
          formatTable<Image>(
            [
              { title: 'NAME', cell: ({ name }) => name },
              { title: 'STATE', cell: ({ phase }) => phase },
              { title: 'FORMAT', cell: ({ format }) => format ?? '-' },
              { title: 'SIZE', cell: ({ sizeBytes }) => formatSize(sizeBytes), align: 'right' },
              { title: 'VIRTUAL SIZE', cell: ({ virtualBytes }) => formatSize(virtualBytes), align: 'right' },
              { title: 'SHA-256', cell: ({ sha256 }) => sha256.slice(0, 12), extra: 1 },
              { title: 'VMS', cell: ({ vms }) => String(vms.length), align: 'right' },
              { title: 'CREATED BY', cell: ({ createdBy }) => createdBy ?? '-', isWideOnly: true },
              { title: 'SOURCE', cell: ({ url, file }) => url ?? file ?? 'built in', isWideOnly: true },
              LABELS_COLUMN,
            ],
            list.images,
            session.terminal,
          );
        printResult(session, list, () => formatSelected(view(), list.images.length, selector));
        if (session.terminal.isOutTty && !session.isJson) session.terminal.err(CATALOG_HINT);
      }),
    );

const showCommand: CommandFactory = (run) =>
  defineCommand('show', 'Show an image and the VMs that use it.', ['quorate image show tiny'])
    .argument(...NAME_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        validateInput(NamedImageSchema, { name }, 'image show');
        const image = await getImage(await session.connect(), name);
        printResult(session, image, () => formatImage(image));
      }),
    );

const createImage = async (
  session: Session,
  { wait, file: localFile, clusterFile, ...rest }: CreateOptions,
  name: string,
): Promise<void> => {
  if (
    [localFile, clusterFile, rest.url].filter((source) => source !== undefined).length !== 1 ||
    (rest.url !== undefined && rest.sha256 === undefined)
  )
    throw new AppError('INVALID_INPUT', {
      message: 'an image requires exactly one source',
      hint: 'Use --file, --cluster-file, or --url together with --sha256.',
    });
  const uploadName = imageFileName(name);
  const { url, sha256, format } = rest;
  validateInput(NamedImageSchema, { name }, 'image create');
  const input = validateInput(
    AddImageInputSchema,
    { name, file: localFile === undefined ? clusterFile : uploadName, url, sha256, format },
    'image create',
  );
  const client = await session.connect();
  if (localFile !== undefined) {
    // Check for a name conflict now, so that the command does not fail after uploading gigabytes.
    if ((await listImages(client)).images.some((image) => image.name === name && image.phase === 'ready'))
      throw new AppError('CONFLICT', {
        message: `image ${name} already exists`,
        hint: 'Choose a different name, or delete the existing image and retry.',
      });
    await uploadFile(session, client, { file: localFile, name: uploadName });
  }
  const task = await client
    .request(ImageTaskSchema, (api, callOptions) => api.images.add.mutate(input, callOptions))
    .catch(async (error: unknown) => {
      // The request may still be applied, and the import would then need the uploaded file.
      if (isAppError(error, 'OUTCOME_UNKNOWN')) throw error;
      // Clean up the uploaded file. The cluster rejects the deletion if an image uses the file after all.
      if (localFile !== undefined)
        await client
          .request(NamedFileSchema, (api, callOptions) => api.files.delete.mutate({ name: uploadName }, callOptions))
          .catch(() => undefined);
      throw error;
    });
  if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  const image = await getImage(client, name);
  printResult(session, image, () => formatImage(image));
};

const createCommand: CommandFactory = (run) =>
  defineCommand(
    'create',
    'Import a qcow2, raw or ISO image. Quorate validates the image before VMs can use it. To resume an interrupted upload, run the same command again.',
    [
      'quorate image create debian-13 --file debian-13-genericcloud-amd64.qcow2',
      'quorate image create installer --url https://example.net/installer.iso --sha256 "$SUM"',
    ],
  )
    .argument('<name>', 'name of the new image')
    .option('--file <path>', 'local file to upload')
    .option(
      '--cluster-file <name>',
      'use a file that is already in the cluster (see "quorate file list"); deleting the image does not delete the file',
    )
    .option('--url <url>', 'URL from which the cluster downloads the image')
    .option('--sha256 <hex>', 'expected SHA-256 checksum of the image; required with --url')
    .addOption(
      new Option(
        '--format <format>',
        'expected format of the image; required for a raw image that is not bootable',
      ).choices(ImageFormatSchema.options),
    )
    .option(...NO_WAIT_OPTION)
    .action(run((session, options: CreateOptions, [name = '']) => createImage(session, options, name)));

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
        validateInput(NamedImageSchema, { name }, 'image delete');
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

/** The `quorate image` command group. */
export const imageCommand = defineCommandGroup('image', 'Manage disk images and ISO images for VMs.', [
  listCommand,
  showCommand,
  createCommand,
  imageFetchCommand,
  imageCatalogCommand,
  defineLabelCommand('image', 'debian-13'),
  deleteCommand,
]);
