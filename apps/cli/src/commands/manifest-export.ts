// Implements `quorate export`, `quorate export --schema`, and `-o yaml` for the kinds of manifests that are not resources.

import { MANIFEST_KINDS, type ManifestKind } from '@quorate/core/api/manifest-kinds';
import {
  ExportManifestInputSchema,
  ExportManifestOutputSchema,
  type ManifestDocument,
} from '@quorate/core/api/manifests';
import { type KnownKind, RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { AppError } from '@quorate/core/errors/app-error';
import { createManifestJsonSchema } from '@quorate/core/manifests/json-schema';
import type { Command } from 'commander';
import type * as z from 'zod';
import { getOutputFormat } from '../output';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { commandPath } from '../usage/tree';
import { toYamlDocument } from '../view/yaml';
import { defineCommand, printResult, validateInput } from './command';
import { inventoryCommand } from './inventory';
import { SELECTOR_OPTION, type SelectorOptions } from './labels';

type ExportInput = z.input<typeof ExportManifestInputSchema>;

/** The commands that print the kinds that are not resources, whose API responses are therefore not manifests. */
const SETTING_COMMANDS: Readonly<Record<Exclude<ManifestKind, KnownKind['kind']>, readonly string[]>> = {
  ImageCatalog: ['image catalog list'],
  SSHKey: ['account ssh-key list'],
  AlertChannel: ['alert channel list'],
  AcmeCertificate: ['cluster certificate show --acme'],
  Schedule: ['job schedule list', 'job schedule show'],
  ClusterSettings: ['settings list'],
};
/** The names of kinds that `export` accepts besides the kinds themselves. */
const SHORT_NAMES: Readonly<Partial<Record<ManifestKind, string>>> = {
  ...Object.fromEntries(Object.values(RESOURCE_KINDS).map(({ kind, plural }) => [kind, plural])),
  ClusterSettings: 'settings',
};

/** Fetches the manifests of the matching resources. */
export const exportDocuments = async (session: Session, input: ExportInput): Promise<ManifestDocument[]> => {
  validateInput(ExportManifestInputSchema, input);
  const { documents } = await (await session.connect()).request(ExportManifestOutputSchema, (api, callOptions) =>
    api.manifests.export.query(input, callOptions),
  );
  return documents;
};

const printManifests = async (session: Session, input: ExportInput): Promise<void> => {
  const documents = await exportDocuments(session, input);
  if (getOutputFormat(session.options) === 'json') return session.terminal.out(session.serialize({ documents }));
  if (documents.length === 0) session.terminal.err('No resources found.\n');
  session.terminal.out(documents.map(toYamlDocument).join(''));
};

/**
 * Returns the action that replaces one of `SETTING_COMMANDS` when the output format is YAML, or
 * null for any other command.
 *
 * @throws AppError `INVALID_INPUT` if the command line has an option that an export does not support.
 */
export const findManifestAction = (command: Command): ((session: Session) => Promise<void>) | null => {
  const path = commandPath(command).slice(1).join(' ');
  const kind = Object.entries(SETTING_COMMANDS).find(([, paths]) => paths.includes(path))?.[0] as
    | ManifestKind
    | undefined;
  if (kind === undefined) return null;
  const unsupported = command.options
    .filter((option) => command.getOptionValueSource(option.attributeName()) === 'cli')
    .find(({ long }) => long !== '--all');
  if (unsupported !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `${unsupported.long} cannot be combined with -o yaml, which prints manifests`,
      hint: `Omit ${unsupported.long}, or use -o json.`,
    });
  return (session) => printManifests(session, { kinds: [kind], name: command.args[0] });
};

/** Lets the `list` command of a kind whose only detailed view is its manifest take a name. */
export const withManifestByName =
  (kind: ManifestKind, createList: CommandFactory): CommandFactory =>
  (run) =>
    createList((list) =>
      run((session, options: Parameters<typeof list>[1], [name]) =>
        name === undefined ? list(session, options, []) : printManifests(session, { kinds: [kind], name }),
      ),
    )
      .alias('show')
      .argument('[name]', 'print only this one, as a manifest');

/** Accepts a kind in any case, or its short name, also in the plural: `StoragePool`, `storage-pool` or `pools`. */
const parseKind = (text: string): ManifestKind => {
  const normalize = (word: string) =>
    word
      .toLowerCase()
      .replace(/ies$/, 'y')
      .replaceAll(/[ -]|s$/g, '');
  const kind = MANIFEST_KINDS.find((known) =>
    [known, SHORT_NAMES[known] ?? known].map(normalize).includes(normalize(text)),
  );
  if (kind !== undefined) return kind;
  throw new AppError('INVALID_INPUT', {
    message: `unknown kind ${JSON.stringify(text)}`,
    hint: `Use one of these kinds: ${MANIFEST_KINDS.join(', ')}.`,
  });
};

const exportManifestsCommand: CommandFactory = (run) =>
  defineCommand('export', 'Print existing resources as YAML manifests, without their secrets.', [
    'quorate export > cluster.yaml',
    'quorate export vm,load-balancer --selector app=shop',
    'quorate export --set shop',
  ])
    .argument('[kinds]', 'comma-separated kinds, such as vm or security-group (default: all kinds that you may read)')
    .argument('[name]', 'name of one resource')
    .option(...SELECTOR_OPTION)
    .option('--set <name>', 'print only the resources that this set of manifests created')
    .action(
      run((session, options: SelectorOptions & { readonly set?: string }, [kinds, name]) =>
        printManifests(session, { ...options, name, kinds: kinds?.split(',').map(parseKind) }),
      ),
    );

/** The `quorate export --schema` command, which requires no cluster. */
const schemaCommand: CommandFactory = (run) =>
  defineCommand('--schema', 'Print the JSON Schema of manifests, for completion and validation in editors.', [
    'quorate export --schema > manifest.schema.json',
  ]).action(
    run(async (session) => {
      const schema = createManifestJsonSchema();
      printResult(session, schema, () => `${JSON.stringify(schema, null, 2)}\n`);
    }),
  );

export const exportCommand = withForms(exportManifestsCommand, [schemaCommand, inventoryCommand]);
