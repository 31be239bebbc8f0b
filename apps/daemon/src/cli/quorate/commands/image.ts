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
import { followTask, type TaskOptions } from './vm-task';

type AddOptions = TaskOptions & Partial<Record<'file' | 'clusterFile' | 'url' | 'sha256', string>> & { readonly format?: ImageFormat };

const NAME = ['<name>', 'as "quorate image list" shows it'] as const;
const NO_WAIT = ['--no-wait', 'end as soon as the job is recorded'] as const;

const sizeOf = (amount: number | null): string => (amount === null ? '-' : bytes(amount));
const listOf = (client: QuorateClient) => client.ask(ListImagesOutputSchema, (api, at) => api.images.list.query(undefined, at));
const imageOf = (client: QuorateClient, name: string) => client.ask(ImageSchema, (api, at) => api.images.get.query({ name }, at));

const imageView = (image: Image): string =>
  pairs([
    ['Image', `${image.name}, ${image.phase}`],
    ['Format', image.format],
    ['Size', image.sizeBytes === null ? null : bytes(image.sizeBytes)],
    ['Disk', image.virtualBytes === null ? null : bytes(image.virtualBytes)],
    ['SHA-256', image.sha256],
    ['File', image.file ?? 'none: it is part of Quorate'],
    ['From', image.url && oneLine(image.url)],
    ['Machines', image.machines.join(', ') || 'none'],
    ['Job', image.jobId],
  ]);

const listCommand: AddCommand = (run) =>
  verb('list', 'List images, and the machines that read from them.', ['quorate image list']).action(
    run(async (session) => {
      const list = await listOf(await session.connect());
      const view = () =>
        table<Image>(
          [
            { title: 'NAME', cell: ({ name }) => name },
            { title: 'STATE', cell: ({ phase }) => phase },
            { title: 'FORMAT', cell: ({ format }) => format ?? '-' },
            { title: 'SIZE', cell: ({ sizeBytes }) => sizeOf(sizeBytes), align: 'right' },
            { title: 'DISK', cell: ({ virtualBytes }) => sizeOf(virtualBytes), align: 'right' },
            { title: 'SHA-256', cell: ({ sha256 }) => sha256.slice(0, 12), extra: 1 },
            { title: 'MACHINES', cell: ({ machines }) => String(machines.length), align: 'right' },
          ],
          list.images,
          session.terminal,
        );
      show(session, list, view);
    }),
  );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show an image.', ['quorate image show tiny'])
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        checkInput(NamedImageSchema, { name }, 'image show');
        const image = await imageOf(await session.connect(), name);
        show(session, image, () => imageView(image));
      }),
    );

const add = async (session: Session, { wait, file: local, clusterFile, ...rest }: AddOptions, name: string): Promise<void> => {
  if ([local, clusterFile, rest.url].filter((one) => one !== undefined).length !== 1 || (rest.url !== undefined && rest.sha256 === undefined))
    throw new AppError('INVALID_INPUT', { message: 'an image takes one of --file, --cluster-file, and --url with --sha256' });
  const [own, { url, sha256, format }] = [ownFileOf(name), rest];
  checkInput(NamedImageSchema, { name }, 'image add');
  const input = checkInput(AddImageInputSchema, { name, file: local === undefined ? clusterFile : own, url, sha256, format }, 'image add');
  const client = await session.connect();
  if (local !== undefined) {
    // Not after gigabytes.
    if ((await listOf(client)).images.some((one) => one.name === name && one.phase === 'ready'))
      throw new AppError('CONFLICT', { message: `there is an image ${name} already`, hint: 'Choose another name, or delete that one first.' });
    await sendFile(session, client, { file: local, name: own });
  }
  const task = await client
    .ask(ImageTaskSchema, (api, at) => api.images.add.mutate(input, at))
    .catch(async (error: unknown) => {
      // The request may still be applied, and the import would then need the uploaded file.
      if (isAppError(error, 'OUTCOME_UNKNOWN')) throw error;
      // Refused where an image has it after all.
      if (local !== undefined) await client.ask(NamedFileSchema, (api, at) => api.files.delete.mutate({ name: own }, at)).catch(() => undefined);
      throw error;
    });
  if (!wait) return show(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  const image = await imageOf(client, name);
  show(session, image, () => imageView(image));
};

const addCommand: AddCommand = (run) =>
  verb('create', 'Add an image: a qcow2 or raw disk, or an ISO. It is inspected first. Repeated, an upload goes on where it broke off.', [
    'quorate image add debian-13 --file debian-13-genericcloud-amd64.qcow2',
    'quorate image add installer --url https://example.net/installer.iso --sha256 "$SUM"',
  ])
    .argument('<name>', 'of the image')
    .option('--file <path>', 'a file of this host, which is uploaded')
    .option('--cluster-file <name>', 'instead: one that "quorate file list" shows; it stays when the image goes')
    .option('--url <url>', 'instead: where the cluster fetches it')
    .option('--sha256 <hex>', 'what its bytes must have; needed with --url')
    .addOption(new Option('--format <format>', 'what it must be; needed for a raw disk that does not boot').choices(ImageFormatSchema.options))
    .option(...NO_WAIT)
    .action(run((session, options: AddOptions, [name = '']) => add(session, options, name)));

const deleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete an image that no machine reads from, with its copies in all pools.', ['quorate image delete debian-13 --yes'])
    .argument(...NAME)
    .option('--yes', 'do not ask')
    .option(...NO_WAIT)
    .action(
      run(async (session, { wait, yes }: TaskOptions & { readonly yes?: boolean }, [name = '']) => {
        checkInput(NamedImageSchema, { name }, 'image delete');
        const client = await session.connect();
        if (!yes) await confirm(session, { word: name, doing: `deleting the image ${name}`, act: 'delete it in all pools', done: 'deleted' });
        const task = await client.ask(ImageTaskSchema, (api, at) => api.images.delete.mutate({ name, confirm: name }, at));
        if (wait) await followTask(session, client, task.jobId);
        show(session, task, () => (wait ? `deleted ${name}\n` : `${task.jobId}\n`));
      }),
    );

/** `quorate image …`. */
export const imageCommand = noun('image', 'Images: what the disks of machines begin as, and ISOs.', [listCommand, showCommand, addCommand, deleteCommand]);
