// Implements `quorate resource`, which shows VMs, nodes, storage pools, images and networks in their common form.

import {
  type ApiResource,
  type ApiResourceKind,
  type ListResourcesOutput,
  ListResourcesOutputSchema,
  NamedResourceSchema,
  pluralizeKind,
  RESOURCE_NOUNS,
  RESOURCE_ROUTERS,
  ResourceKindSchema,
  ResourceSchema,
} from '@quorate/core/api/resources';
import { Argument } from 'commander';
import { stringify } from 'yaml';
import type { Session } from '../session';
import { formatLabels, formatSelected } from '../view/labels';
import { formatNextPageHint, formatTable, sanitizeLine } from '../view/table';
import { type CommandFactory, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { SELECTOR_OPTION, type SelectorOptions } from './labels';
import { type ListOptions, printPages, withPaging } from './paging';

const createKindArgument = () => new Argument('<kind>', 'kind of resource').choices(ResourceKindSchema.options);

const findReady = ({ status }: ApiResource) => status.conditions.find(({ type }) => type === 'Ready');

const formatResources = (kind: ApiResourceKind, page: ListResourcesOutput, { terminal }: Session): string => {
  const unreadable = page.unreadable.map((name) => `The record of ${sanitizeLine(name)} cannot be read.\n`).join('');
  if (page.items.length === 0) return `No ${pluralizeKind(RESOURCE_NOUNS[kind])} found.\n${unreadable}`;
  const rows = formatTable<ApiResource>(
    [
      { title: 'NAME', cell: ({ metadata }) => metadata.name },
      { title: 'READY', cell: (resource) => findReady(resource)?.status ?? '-' },
      { title: 'REASON', cell: (resource) => sanitizeLine(findReady(resource)?.reason ?? '-') },
      { title: 'LABELS', cell: ({ metadata }) => formatLabels(metadata.labels) || '-' },
      { title: 'DESCRIPTION', cell: ({ metadata }) => sanitizeLine(metadata.description) || '-', isWideOnly: true },
    ],
    page.items,
    terminal,
  );
  return rows + unreadable + formatNextPageHint(`resource list ${kind}`, page.nextCursor);
};

const listCommand: CommandFactory = (run) =>
  withPaging(
    defineCommand('list', 'List the resources of one kind, with their readiness and labels.', [
      'quorate resource list node',
      'quorate resource list vm --selector app=web --all -o json',
    ]),
  )
    .addArgument(createKindArgument())
    .option(...SELECTOR_OPTION)
    .action(
      run(async (session, { selector, ...options }: ListOptions & SelectorOptions, [argument]) => {
        const kind = ResourceKindSchema.parse(argument);
        const client = await session.connect();
        await printPages(session, options, {
          read: (page) =>
            client.request(ListResourcesOutputSchema, (api, callOptions) =>
              api.resources[RESOURCE_ROUTERS[kind]].list.query({ ...page, selector }, callOptions),
            ),
          merge: (previous, next) => ({ ...next, items: [...previous.items, ...next.items] }),
          view: (page) => formatSelected(formatResources(kind, page, session), page.items.length, selector),
        });
      }),
    );

const showCommand: CommandFactory = (run) =>
  defineCommand('show', 'Show the metadata, spec and status of a resource.', [
    'quorate resource show pool local',
    'quorate resource show vm web1 -o json | jq .status.conditions',
  ])
    .addArgument(createKindArgument())
    .argument('<name>', 'name of the resource')
    .action(
      run(async (session, _options, [argument, name = '']) => {
        const kind = ResourceKindSchema.parse(argument);
        const input = validateInput(NamedResourceSchema, { name }, 'resource show');
        const resource = await (await session.connect()).request(ResourceSchema, (api, callOptions) =>
          api.resources[RESOURCE_ROUTERS[kind]].get.query(input, callOptions),
        );
        printResult(session, resource, () => stringify(resource).split('\n').map(sanitizeLine).join('\n'));
      }),
    );

/** The `quorate resource` command group. */
export const resourceCommand = defineCommandGroup(
  'resource',
  'Show the metadata, spec and status of compute resources.',
  [listCommand, showCommand],
);
