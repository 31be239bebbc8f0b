// Implements `quorate vm label` and the label options that all kinds of resources share.

import type { ResourceKind } from '@quorate/core/api/resources';
import { vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { LabelKeySchema, type Labels, LabelValueSchema } from '@quorate/core/resources/metadata';
import type { Command } from 'commander';
import { getRouter } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatLabels } from '../view/labels';
import { defineCommand, printResult, validateInput } from './command';

export const SELECTOR_OPTION = [
  '-l, --selector <selector>',
  'show only results whose labels match, such as app=web,tier!=db',
] as const;
export type SelectorOptions = { readonly selector?: string };

const parseLabel = (text: string): [key: string, value: string] => {
  const [, key, value] = /^([^=]*)=(.*)$/.exec(text) ?? [];
  if (key === undefined || value === undefined)
    throw new AppError('INVALID_INPUT', {
      message: `invalid label ${JSON.stringify(text)}`,
      hint: 'Use the format KEY=VALUE, for example app=web.',
    });
  const location = `label ${JSON.stringify(text)}`;
  return [validateInput(LabelKeySchema, key, location), validateInput(LabelValueSchema, value, location)];
};

/**
 * Parses `key=value` arguments.
 * @throws AppError `INVALID_INPUT` if an argument has another format, or an invalid key or value.
 */
export const parseLabels = (texts: readonly string[]): Labels => Object.fromEntries(texts.map(parseLabel));

/** Parses `key=value`, or `key-`, which removes the label. */
const parseLabelChange = (text: string): [key: string, value: string | null] =>
  /^[^=]+-$/.test(text)
    ? [validateInput(LabelKeySchema, text.slice(0, -1), `label ${JSON.stringify(text)}`), null]
    : parseLabel(text);

/** The `--label` option of a command that passes the values to `applyLabelChanges`. */
export const LABEL_CHANGE_OPTION = [
  '--label <key=value>',
  'label to set, or KEY- to remove a label; can be repeated',
  (value: string, before: readonly string[] = []) => [...before, value],
] as const;

/** Returns the labels after changes of the form `key=value` or `key-`. */
export const applyLabelChanges = (labels: Labels, changes: readonly string[] = []): Labels => {
  const merged = new Map([...Object.entries(labels), ...changes.map(parseLabelChange)]);
  return Object.fromEntries([...merged].filter((label): label is [string, string] => label[1] !== null));
};

type LabelOptions = {
  readonly label?: readonly string[];
  readonly description?: string;
  readonly resourceVersion?: string;
};

const DESCRIPTION_OPTION = ['--description <text>', 'new description; an empty text removes the description'] as const;
const VERSION_OPTION = [
  '--resource-version <version>',
  'change labels or the description only if the resource still has this metadata.resourceVersion',
] as const;

/** Validates a change of labels or the description, and returns a function that applies it and prints the result. */
const prepareLabelChange = (kind: ResourceKind, name: string, options: LabelOptions) => {
  const { label = [], description, resourceVersion } = options;
  if (label.length === 0 && description === undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'no change was specified',
      hint: 'Specify KEY=VALUE to set a label, KEY- to remove a label, or --description.',
    });
  const request = { name, labels: Object.fromEntries(label.map(parseLabelChange)), description, resourceVersion };
  const input = validateInput(kind.setMetadataSchema, request, kind.noun);
  return async (session: Session): Promise<void> => {
    const resource = await (await session.connect()).request(kind.resourceSchema, (api, callOptions) =>
      getRouter(api, kind).setMetadata.mutate(input, callOptions),
    );
    const result = formatLabels(resource.metadata.labels) || 'none';
    printResult(session, resource, () => `Updated ${kind.noun} ${name}. Labels: ${result}\n`);
  };
};

/** Counts the arguments of `vm label` that are VMs. If nothing would change, the last one is a mistyped label. */
export const countLabeledVms = (args: readonly string[], { description }: Record<string, unknown>): number => {
  const firstLabel = args.findIndex((word) => /=|-$/.test(word));
  if (firstLabel >= 0) return firstLabel;
  return description === undefined && args.length > 1 ? args.length - 1 : args.length;
};

export const vmLabelCommand: CommandFactory = (run) =>
  defineCommand('label', 'Change the labels or the description of VMs.', [
    'quorate vm label web1 web2 env=prod team=web',
    'quorate vm label web1 team- --description "Used by the shop"',
  ])
    .argument('<vm>', 'name of the VM')
    .argument('[labels...]', 'KEY=VALUE sets a label, and KEY- removes a label')
    .option(...DESCRIPTION_OPTION)
    .option(...VERSION_OPTION)
    .action(
      run((session, options: LabelOptions, [name = '', ...label]) =>
        prepareLabelChange(vmKind, name, { ...options, label })(session),
      ),
    );

/** Adds `--label` and `--description` to the `set` command of a kind. They are applied after the other options. */
export const withLabelOptions =
  (kind: ResourceKind, createSetCommand: CommandFactory): CommandFactory =>
  (run) => {
    const command: Command = createSetCommand((setSpec) =>
      run(async (session, all: LabelOptions, args) => {
        const { label, description, resourceVersion, ...specOptions } = all;
        const options = specOptions as Parameters<typeof setSpec>[1];
        if ((label ?? description ?? resourceVersion) === undefined) return setSpec(session, options, args);
        const changeLabels = prepareLabelChange(kind, args[0] ?? '', all);
        const isSpecified = (key: string) => key !== 'yes' && command.getOptionValueSource(key) === 'cli';
        if (Object.keys(specOptions).some(isSpecified)) {
          if (resourceVersion !== undefined)
            throw new AppError('INVALID_INPUT', {
              message: '--resource-version can be combined only with --label and --description',
            });
          // The second response includes both changes, so JSON and YAML output omit the first.
          const terminal = session.isJson ? { ...session.terminal, out: () => undefined } : session.terminal;
          await setSpec({ ...session, terminal }, options, args);
        }
        await changeLabels(session);
      }),
    );
    command.option('--label <key=value...>', 'labels to set, or KEY- to remove a label');
    if (!command.options.some(({ long }) => long === '--description')) command.option(...DESCRIPTION_OPTION);
    return command.option(...VERSION_OPTION);
  };
