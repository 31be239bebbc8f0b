/**
 * Types of all calls for the npm package `quorate-client`, from the schemas of the procedures: plain TypeScript, so that whoever uses the package needs neither zod
 * nor tRPC, and no part of this repository.
 */
import { errorTable } from '@quorate/core/errors/codes';
import { z } from 'zod';
import { accessWords, type RestOperation, restOperations } from './operations';

type Schema = z.core.JSONSchema.JSONSchema | boolean;
type Tree = { [name: string]: Tree | RestOperation };

/** What follows `published.ts` in the package's `index.d.ts`. */
export const renderClientTypes = (): string => {
  const api: Tree = {};
  for (const operation of restOperations()) {
    if (operation.aliasOf !== null) continue;
    const names = operation.procedure.split('.');
    let at = api;
    for (const name of names.slice(0, -1)) {
      const below = (at[name] ?? {}) as Tree;
      at[name] = below;
      at = below;
    }
    at[names.at(-1) ?? ''] = operation;
  }
  return [
    `export type ErrorCode = ${union(Object.keys(errorTable).map((code) => JSON.stringify(code)))};`,
    '',
    '/** All API procedures, grouped by resource. */',
    `export type QuorateApi = ${treeText(api)};`,
    '',
    '/** Creates a client. Throws INVALID_INPUT if an endpoint is missing or invalid. */',
    'export declare const createQuorateClient: (options: QuorateClientOptions) => QuorateClient<QuorateApi>;',
    "/** Converts anything thrown by a call to a QuorateError. `data.requestId` identifies the request in the replica's log. */",
    'export declare const toClientError: (thrown: unknown) => QuorateError<ErrorCode>;',
    '/** Runs jobs of custom kinds until the signal aborts. Resolves after all unfinished jobs have been released. */',
    'export declare const runWorker: (options: WorkerOptions) => Promise<void>;',
    '',
  ].join('\n');
};

const treeText = (tree: Tree): string =>
  `{\n${Object.entries(tree)
    .map(([name, part]) =>
      isOperation(part)
        ? `${comment(`${part.rest.summary}. ${accessWords(part)}`)}readonly ${name}: ${callText(part)};`
        : `readonly ${name}: ${treeText(part)};`,
    )
    .join('\n')}\n}`;

const isOperation = (part: Tree | RestOperation): part is RestOperation => typeof part.procedure === 'string';

const callText = ({ type, input, output }: RestOperation): string => {
  const answer = typeText(schemaOf(output, 'output'));
  // Where a stream goes on stands in a header over REST, and in the input here.
  const nothing = type === 'subscription' ? '{ readonly lastEventId?: string | undefined } | undefined' : 'undefined';
  const given = input === null ? nothing : inputText(schemaOf(input, 'input'));
  return `${{ query: 'Query', mutation: 'Mutation', subscription: 'Subscription' }[type]}<${given}, ${answer}>`;
};

/** What asks for nothing may be left out. */
const inputText = (schema: Schema): string => {
  const text = typeText(schema);
  return typeof schema === 'object' && (schema.required ?? []).length === 0 ? `${text} | undefined` : text;
};

const schemaOf = (schema: z.ZodType, io: 'input' | 'output'): Schema =>
  z.toJSONSchema(schema, { io, unrepresentable: 'any' });

const typeText = (schema: Schema): string => {
  if (typeof schema === 'boolean') return 'unknown';
  if (schema.title === 'Json') return 'Json';
  if (schema.const !== undefined) return JSON.stringify(schema.const);
  if (schema.enum !== undefined) return union(schema.enum.map((value) => JSON.stringify(value)));
  const forms = schema.anyOf ?? schema.oneOf;
  if (forms !== undefined) return union(forms.map(typeText));
  if (schema.allOf !== undefined) return schema.allOf.map((part) => `(${typeText(part)})`).join(' & ');
  switch (schema.type) {
    case 'integer':
      return 'number';
    case 'array':
      return Array.isArray(schema.prefixItems)
        ? `readonly [${schema.prefixItems.map(typeText).join(', ')}]`
        : `readonly (${schema.items === undefined || Array.isArray(schema.items) ? 'unknown' : typeText(schema.items)})[]`;
    case 'object':
      return objectText(schema);
    case undefined:
      return 'unknown';
    default:
      return Array.isArray(schema.type) ? union(schema.type) : schema.type;
  }
};

const objectText = ({ properties = {}, required = [], additionalProperties }: Exclude<Schema, boolean>): string => {
  const names = Object.entries(properties);
  if (names.length === 0)
    return `{ readonly [key: string]: ${additionalProperties === undefined || additionalProperties === false ? 'never' : typeText(additionalProperties)} }`;
  const lines = names.map(([name, schema]) => {
    const key = /^[A-Za-z_$][\w$]*$/.test(name) ? name : JSON.stringify(name);
    const about = typeof schema === 'object' && schema.description !== undefined ? comment(schema.description) : '';
    return `${about}readonly ${key}${required.includes(name) ? '' : '?'}: ${typeText(schema)}${required.includes(name) ? '' : ' | undefined'};`;
  });
  return `{\n${lines.join('\n')}\n}`;
};

const comment = (text: string): string => `/** ${text.replaceAll('*/', '* /')} */\n`;

const union = (forms: readonly string[]): string => [...new Set(forms)].join(' | ');
