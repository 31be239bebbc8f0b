import { NamedFileSchema } from '@quorate/core/api/files';
import {
  AddImageInputSchema,
  type Image,
  type ImageFormat,
  ImageFormatSchema,
  ImageSchema,
  ImageTaskSchema,
  ListImagesOutputSchema,
  NamedImageSchema,
  ownFileOf,
} from '@quorate/core/api/images';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { oneLine, pairs, table } from '../view/table';
import { bytes } from '../view/words';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { sendFile } from './file';
import { followTask, NO_WAIT, type TaskOptions, YES } from './vm-task';

type AddOptions = TaskOptions &
  Partial<Record<'file' | 'clusterFile' | 'url' | 'sha256', string>> & { readonly format?: ImageFormat };

const NAME = ['<image>', 'name of the image'] as const;

const sizeOf = (amount: number | null): string => (amount === null ? '-' : bytes(amount));
const listOf = (client: QuorateClient) =>
  client.ask(ListImagesOutputSchema, (api, at) => api.images.list.query(undefined, at));
const imageOf = (client: QuorateClient, name: string) =>
  client.ask(ImageSchema, (api, at) => api.images.get.query({ name }, at));

const imageView = (image: Image): string =>
  pairs([
    ['Name', image.name],
    ['State', image.phase],
    ['Format', image.format],
    ['Size', image.sizeBytes === null ? null : bytes(image.sizeBytes)],
    ['Virtual size', image.virtualBytes === null ? null : bytes(image.virtualBytes)],
    ['SHA-256', image.sha256],
    ['File', image.file ?? 'none (built-in image)'],
    ['Source URL', image.url && oneLine(image.url)],
    ['Used by VMs', image.vms.join(', ') || 'none'],
    ['Job', image.jobId],
  ]);

const listCommand: AddCommand = (run) =>
  verb('list', 'List disk images and ISO images.', ['quorate image list']).action(
    run(async (session) => {
      const list = await listOf(await session.connect());
      const view = () =>
        table<Image>(
          [
            { title: 'NAME', cell: ({ name }) => name },
            { title: 'STATE', cell: ({ phase }) => phase },
            { title: 'FORMAT', cell: ({ format }) => format ?? '-' },
            { title: 'SIZE', cell: ({ sizeBytes }) => sizeOf(sizeBytes), align: 'right' },
            { title: 'VIRTUAL SIZE', cell: ({ virtualBytes }) => sizeOf(virtualBytes), align: 'right' },
            { title: 'SHA-256', cell: ({ sha256 }) => sha256.slice(0, 12), extra: 1 },
            { title: 'VMS', cell: ({ vms }) => String(vms.length), align: 'right' },
            { title: 'CREATED BY', cell: ({ createdBy }) => createdBy ?? '-', isWideOnly: true },
            { title: 'SOURCE', cell: ({ url, file }) => url ?? file ?? 'built in', isWideOnly: true },
          ],
          list.images,
          session.terminal,
        );
      show(session, list, view);
    }),
  );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show an image and the VMs that use it.', ['quorate image show tiny'])
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        checkInput(NamedImageSchema, { name }, 'image show');
        const image = await imageOf(await session.connect(), name);
        show(session, image, () => imageView(image));
      }),
    );

const add = async (
  session: Session,
  { wait, file: local, clusterFile, ...rest }: AddOptions,
  name: string,
): Promise<void> => {
  if (
    [local, clusterFile, rest.url].filter((one) => one !== undefined).length !== 1 ||
    (rest.url !== undefined && rest.sha256 === undefined)
  )
    throw new AppError('INVALID_INPUT', {
      message: 'an image requires exactly one source',
      hint: 'Use --file, --cluster-file, or --url together with --sha256.',
    });
  const own = ownFileOf(name);
  const { url, sha256, format } = rest;
  checkInput(NamedImageSchema, { name }, 'image create');
  const input = checkInput(
    AddImageInputSchema,
    { name, file: local === undefined ? clusterFile : own, url, sha256, format },
    'image create',
  );
  const client = await session.connect();
  if (local !== undefined) {
    // Not after gigabytes.
    if ((await listOf(client)).images.some((one) => one.name === name && one.phase === 'ready'))
      throw new AppError('CONFLICT', {
        message: `image ${name} already exists`,
        hint: 'Choose a different name, or delete the existing image and retry.',
      });
    await sendFile(session, client, { file: local, name: own });
  }
  const task = await client
    .ask(ImageTaskSchema, (api, at) => api.images.add.mutate(input, at))
    .catch(async (error: unknown) => {
      // The request may still be applied, and the import would then need the uploaded file.
      if (isAppError(error, 'OUTCOME_UNKNOWN')) throw error;
      // Refused where an image has it after all.
      if (local !== undefined)
        await client
          .ask(NamedFileSchema, (api, at) => api.files.delete.mutate({ name: own }, at))
          .catch(() => undefined);
      throw error;
    });
  if (!wait) return show(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  const image = await imageOf(client, name);
  show(session, image, () => imageView(image));
};

const addCommand: AddCommand = (run) =>
  verb(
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
    .option(...NO_WAIT)
    .action(run((session, options: AddOptions, [name = '']) => add(session, options, name)));

const deleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete an image and its copies in all storage pools. An image that a VM uses cannot be deleted.', [
    'quorate image delete debian-13 --yes',
  ])
    .argument(...NAME)
    .option(...YES)
    .option(...NO_WAIT)
    .action(
      run(async (session, { wait, yes }: TaskOptions & { readonly yes?: boolean }, [name = '']) => {
        checkInput(NamedImageSchema, { name }, 'image delete');
        const client = await session.connect();
        if (!yes)
          await confirm(session, {
            word: name,
            doing: `deleting image ${name}`,
            act: 'delete this image from all storage pools',
            done: 'deleted',
          });
        const task = await client.ask(ImageTaskSchema, (api, at) =>
          api.images.delete.mutate({ name, confirm: name }, at),
        );
        if (wait) await followTask(session, client, task.jobId);
        show(session, task, () => (wait ? `Deleted image ${name}.\n` : `${task.jobId}\n`));
      }),
    );

/** `quorate image …`. */
export const imageCommand = noun('image', 'Manage disk images and ISO images for VMs.', [
  listCommand,
  showCommand,
  addCommand,
  deleteCommand,
]);
