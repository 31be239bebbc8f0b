// Implements `quorate export`, `quorate schema`, and `-o yaml` for the kinds of manifests that are not resources.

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
import type { z } from 'zod';
import { getOutputFormat, serialize } from '../output';
import type { Session } from '../session';
import { commandPath } from '../usage/tree';
import { type CommandFactory, defineCommand, printResult, validateInput } from './command';
import { SELECTOR_OPTION, type SelectorOptions } from './labels';

type ExportInput = z.input<typeof ExportManifestInputSchema>;

/** The command groups of the kinds that are not resources, whose API responses are therefore not manifests. */
const SETTING_NOUNS: Readonly<Record<Exclude<ManifestKind, KnownKind['kind']>, string>> = {
  ImageCatalog: 'image catalog',
  SSHKey: 'ssh-key',
  AlertChannel: 'alert channel',
  AcmeCertificate: 'certificate acme',
  Schedule: 'schedule',
  ClusterSettings: 'settings',
};
const NOUNS = {
  ...Object.fromEntries(Object.values(RESOURCE_KINDS).map(({ kind, command }) => [kind, command])),
  ...SETTING_NOUNS,
} as Readonly<Record<ManifestKind, string>>;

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
  session.terminal.out(documents.map((document) => serialize('yaml', document)).join(''));
};

/**
 * Returns the action that replaces `show` and `list` of a kind in `SETTING_NOUNS` when the output format is YAML, or
 * null for any other command.
 *
 * @throws AppError `INVALID_INPUT` if the command line has an option that an export does not support.
 */
export const findManifestAction = (command: Command): ((session: Session) => Promise<void>) | null => {
  if (!['show', 'list'].includes(command.name())) return null;
  const noun = commandPath(command).slice(1, -1).join(' ');
  const kind = MANIFEST_KINDS.find((candidate) => candidate in SETTING_NOUNS && NOUNS[candidate] === noun);
  // `settings show` describes one replica, not the cluster settings.
  if (kind === undefined || (kind === 'ClusterSettings' && command.name() === 'show')) return null;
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

/** Defines `show` for a kind whose only detailed view is its manifest. `subject` is a phrase such as "an SSH key". */
export const defineShowManifestCommand =
  (kind: ManifestKind, subject: string, exampleName: string): CommandFactory =>
  (run) =>
    defineCommand('show', `Show ${subject} as a manifest.`, [`quorate ${NOUNS[kind]} show ${exampleName}`])
      .argument('<name>', `name of ${subject}`)
      .action(run((session, _options, [name]) => printManifests(session, { kinds: [kind], name })));

/** Accepts a kind in any case, or its command group, also in the plural: `StoragePool`, `storage-pool` or `pools`. */
const parseKind = (text: string): ManifestKind => {
  const normalize = (word: string) =>
    word
      .toLowerCase()
      .replace(/ies$/, 'y')
      .replaceAll(/[ -]|s$/g, '');
  const kind = MANIFEST_KINDS.find((known) => [known, NOUNS[known]].map(normalize).includes(normalize(text)));
  if (kind !== undefined) return kind;
  throw new AppError('INVALID_INPUT', {
    message: `unknown kind ${JSON.stringify(text)}`,
    hint: `Use one of these kinds: ${MANIFEST_KINDS.join(', ')}.`,
  });
};

export const exportCommand: CommandFactory = (run) =>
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

/** The `quorate schema` command, which requires no cluster. */
export const schemaCommand: CommandFactory = (run) =>
  defineCommand('schema', 'Print the JSON Schema of manifests, for completion and validation in editors.', [
    'quorate schema > manifest.schema.json',
  ]).action(
    run(async (session) => {
      const schema = createManifestJsonSchema();
      printResult(session, schema, () => `${JSON.stringify(schema, null, 2)}\n`);
    }),
  );
