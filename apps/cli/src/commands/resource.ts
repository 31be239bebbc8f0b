// Implements `quorate resource`, which shows resources of every kind in the same way.

import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { AnyResource, ResourceKind, ResourceList } from '@quorate/core/api/resources';
import { Argument } from 'commander';
import { stringify } from 'yaml';
import { getRouter } from '../client';
import type { Session } from '../session';
import { formatLabels, formatSelected, NAME_COLUMN } from '../view/labels';
import { formatUnreadable } from '../view/resources';
import { formatNextPageHint, formatTable, sanitizeLine } from '../view/table';
import { type CommandFactory, defineCommand, defineCommandGroup, printResult } from './command';
import { SELECTOR_OPTION, type SelectorOptions } from './labels';
import { type ListOptions, printPages, withPaging } from './paging';
import { getResource } from './resource-requests';

const toArgument = ({ command }: ResourceKind): string => command.replaceAll(' ', '-');
const KINDS = new Map(Object.values<ResourceKind>(RESOURCE_KINDS).map((kind) => [toArgument(kind), kind]));

const createKindArgument = () => new Argument('<kind>', 'kind of resource').choices([...KINDS.keys()]);
/** Commander has checked the argument. */
const getKind = (argument = '') => KINDS.get(argument) as ResourceKind;

const findReady = ({ status }: AnyResource) => status.conditions.find(({ type }) => type === 'Ready');

const formatResources = (kind: ResourceKind, page: ResourceList<AnyResource>, { terminal }: Session): string => {
  const unreadable = formatUnreadable(page);
  if (page.items.length === 0) return `No ${kind.nouns} found.\n${unreadable}`;
  const rows = formatTable<AnyResource>(
    [
      NAME_COLUMN,
      { title: 'READY', cell: (resource) => findReady(resource)?.status ?? '-' },
      { title: 'REASON', cell: (resource) => sanitizeLine(findReady(resource)?.reason ?? '-') },
      { title: 'LABELS', cell: ({ metadata }) => formatLabels(metadata.labels) || '-' },
      { title: 'DESCRIPTION', cell: ({ metadata }) => sanitizeLine(metadata.description) || '-', isWideOnly: true },
    ],
    page.items,
    terminal,
  );
  return rows + unreadable + formatNextPageHint(`resource list ${toArgument(kind)}`, page.nextCursor);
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
        const kind = getKind(argument);
        const client = await session.connect();
        await printPages(session, options, {
          read: (page) =>
            client.request(kind.listSchema, (api, callOptions) =>
              getRouter(api, kind).list.query({ ...page, selector }, callOptions),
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
        const resource = await getResource(session, getKind(argument), name);
        printResult(session, resource, () => stringify(resource).split('\n').map(sanitizeLine).join('\n'));
      }),
    );

export const resourceCommand = defineCommandGroup(
  'resource',
  'Show the metadata, spec and status of compute resources.',
  [listCommand, showCommand],
);
