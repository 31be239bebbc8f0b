// Implements `quorate image catalog`, which manages image catalogs and mirrors, and `quorate image fetch`.

import {
  CATALOG_ARCHITECTURES,
  type Catalog,
  type CatalogArch,
  type CatalogImage,
  CatalogSchema,
  FetchImageInputSchema,
  FetchImageResultSchema,
  ListCatalogsOutputSchema,
  NamedCatalogSchema,
  type SetCatalogInput,
  SetCatalogInputSchema,
} from '@quorate/core/api/image-catalogs';
import { ImageTaskSchema } from '@quorate/core/api/images';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { getDefaultSize } from '@quorate/core/vms/vm-defaults';
import { readUserText } from '@quorate/kit/user-file';
import { Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatTimeAgo } from '../view/format';
import { formatTable } from '../view/table';
import { parseYamlInput } from '../yaml-input';
import { defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { defineDeleteCommand, defineListCommand } from './declared-commands';
import { withManifestByName } from './manifest-export';
import { followTask, NO_WAIT_OPTION, type TaskOptions } from './vm-task';

type Row = CatalogImage & Pick<Catalog, 'builtInUrl' | 'url'>;

const NAME_ARGUMENT = [
  '<catalog>',
  'name of the catalog, which is the part of an image name before the slash',
] as const;

const formatDefaultSize = ({ defaults }: Row): string => {
  const { cpus, memoryBytes, diskBytes } = getDefaultSize({ kind: 'disk', sizeBytes: null, defaults });
  return `${cpus} vCPU, ${formatBytes(memoryBytes)}${diskBytes === null ? '' : `, ${formatBytes(diskBytes)} disk`}`;
};

const describeSource = ({ isBuiltIn, url, builtInUrl }: Row): string => {
  if (!isBuiltIn) return 'custom';
  return url === builtInUrl ? 'publisher' : 'mirror';
};

const formatCatalogs = (catalogs: readonly Catalog[], { terminal }: Session): string => {
  const formatBuilds = ({ builds }: Row) =>
    builds.map(({ arch, downloadedAt }) => `${formatTimeAgo(downloadedAt, terminal.now())} (${arch})`).join(', ');
  const table = formatTable<Row>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'DESCRIPTION', cell: ({ title }) => title, extra: 3 },
      { title: 'USER', cell: ({ defaults }) => defaults.user ?? '-' },
      { title: 'DEFAULT SIZE', cell: formatDefaultSize, extra: 1 },
      { title: 'SOURCE', cell: describeSource, extra: 2 },
      { title: 'DOWNLOADED', cell: (row) => formatBuilds(row) || 'no' },
      { title: 'ARCHITECTURES', cell: ({ sources }) => Object.keys(sources).join(','), isWideOnly: true },
      { title: 'URL', cell: ({ url }) => url, isWideOnly: true },
    ],
    catalogs.flatMap(({ images, url, builtInUrl }) => images.map((image) => ({ ...image, url, builtInUrl }))),
    terminal,
  );
  const empty = catalogs.filter(({ images }) => images.length === 0);
  return table + empty.map(({ name, url }) => `Catalog ${name} (${url}) has no images.\n`).join('');
};

const listCommand = defineListCommand({
  description: 'List the cloud images that Quorate downloads on first use.',
  examples: ['quorate image catalog list', 'quorate image catalog list -o wide'],
  output: ListCatalogsOutputSchema,
  call: (api, _input, callOptions) => api.imageCatalogs.list.query(undefined, callOptions),
  format: ({ catalogs }, session) => formatCatalogs(catalogs, session),
});

/** Reads a list of images, which the caller must validate. */
const readImages = async (file: string) => parseYamlInput(await readUserText(file), file) as SetCatalogInput['images'];

const setCommand: CommandFactory = (run) =>
  defineCommand('set', 'Create or change an image catalog, or point a built-in catalog to a mirror.', [
    'quorate image catalog set debian --url https://mirror.example.net/debian-cloud/',
    'quorate image catalog set corp --url https://images.example.net/ --file images.yaml',
  ])
    .argument(...NAME_ARGUMENT)
    .option('--url <url>', 'base URL of the images; required for a new catalog')
    .option('--file <path>', 'YAML or JSON file with the complete list of custom images')
    .action(
      run(async (session, { url, file }: Partial<Record<'file' | 'url', string>>, [name = '']) => {
        if (url === undefined && file === undefined)
          throw new AppError('INVALID_INPUT', { message: 'no changes were specified', hint: 'Use --url or --file.' });
        const images = file === undefined ? undefined : await readImages(file);
        const input = validateInput(SetCatalogInputSchema, { name, url, images }, 'image catalog set');
        const catalog = await (await session.connect()).request(CatalogSchema, (api, callOptions) =>
          api.imageCatalogs.set.mutate(input, callOptions),
        );
        const summary = `Catalog ${name} now downloads from ${catalog.url}\n`;
        printResult(session, catalog, () => summary + formatCatalogs([catalog], session));
        if (catalog.url.startsWith('http:') && !session.isJson)
          session.terminal.err(
            'Warning: without HTTPS, an attacker on the network can replace images and checksums.\n',
          );
      }),
    );

const deleteCommand = defineDeleteCommand({
  description:
    'Delete a custom catalog, or remove the mirror and the custom images of a built-in catalog. Downloaded images are kept.',
  examples: ['quorate image catalog delete corp --yes'],
  argument: NAME_ARGUMENT,
  nameSchema: NamedCatalogSchema,
  confirmation: ({ name }) => ({
    operation: `deleting catalog ${name}`,
    action: 'delete the URL and the custom images of this catalog',
  }),
  output: NamedCatalogSchema,
  call: (api, { name }, callOptions) => api.imageCatalogs.delete.mutate({ name }, callOptions),
  format: (_response, _session, { name }) => `Deleted the URL and the custom images of catalog ${name}.\n`,
});

export const imageCatalogCommand = defineCommandGroup('catalog', 'Manage the catalogs of cloud images, and mirrors.', [
  withManifestByName('ImageCatalog', listCommand),
  setCommand,
  deleteCommand,
]);

export const imageFetchCommand: CommandFactory = (run) =>
  defineCommand(
    'fetch',
    'Download the latest build of a catalog image. New VMs use that build, and existing VMs keep their build.',
    ['quorate image fetch debian/13', 'quorate image fetch ubuntu/24.04 --arch aarch64'],
  )
    .argument('<image>', 'name of a catalog image, as shown by "quorate image catalog list"')
    .addOption(
      new Option('--arch <arch>', 'CPU architecture (default: that of most hosts)').choices(CATALOG_ARCHITECTURES),
    )
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, { arch, wait }: TaskOptions & { readonly arch?: CatalogArch }, [image = '']) => {
        const input = validateInput(FetchImageInputSchema, { image, arch }, 'image fetch');
        const client = await session.connect();
        const task = await client.request(ImageTaskSchema, (api, callOptions) =>
          api.imageCatalogs.fetch.mutate(input, callOptions),
        );
        if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
        const result = FetchImageResultSchema.parse((await followTask(session, client, task.jobId)).result);
        printResult(session, result, () =>
          result.isNew
            ? `Downloaded the latest build of ${image} as image ${result.image}.\n`
            : `The cluster already has the latest build of ${image} (image ${result.image}).\n`,
        );
      }),
    );
