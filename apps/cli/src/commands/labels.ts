// Implements the `label` subcommand and the label options that all kinds of resources share.

import type { ResourceKind } from '@quorate/core/api/resources';
import { AppError } from '@quorate/core/errors/app-error';
import { LabelKeySchema, type Labels, LabelValueSchema } from '@quorate/core/resources/metadata';
import { getRouter } from '../client';
import { getKindWord } from '../usage/tree';
import { formatLabels } from '../view/labels';
import { type CommandFactory, defineCommand, printResult, validateInput } from './command';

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

type LabelOptions = { readonly description?: string; readonly resourceVersion?: string };

/** Defines `quorate KIND label`. */
export const defineLabelCommand =
  (kind: ResourceKind, helpText: string): CommandFactory =>
  (run) => {
    const { noun, command, example } = kind;
    return defineCommand('label', helpText, [
      `quorate ${command} label ${example.name} env=prod team=web`,
      `quorate ${command} label ${example.name} team- --description "Used by the shop"`,
    ])
      .argument(`<${getKindWord(kind)}>`, `name of the ${noun}`)
      .argument('[labels...]', 'KEY=VALUE sets a label, and KEY- removes a label')
      .option('--description <text>', 'new description; an empty text removes the description')
      .option('--resource-version <version>', 'fail unless the resource still has this metadata.resourceVersion')
      .action(
        run(async (session, { description, resourceVersion }: LabelOptions, [name = '', ...changes]) => {
          if (changes.length === 0 && description === undefined)
            throw new AppError('INVALID_INPUT', {
              message: 'no change was specified',
              hint: 'Specify KEY=VALUE to set a label, KEY- to remove a label, or --description.',
            });
          const labels = Object.fromEntries(changes.map(parseLabelChange));
          const request = { name, labels, description, resourceVersion };
          const input = validateInput(kind.setMetadataSchema, request, `${command} label`);
          const resource = await (await session.connect()).request(kind.resourceSchema, (api, callOptions) =>
            getRouter(api, kind).setMetadata.mutate(input, callOptions),
          );
          const result = formatLabels(resource.metadata.labels) || 'none';
          printResult(session, resource, () => `Updated ${noun} ${name}. Labels: ${result}\n`);
        }),
      );
  };
