/** Parses the documents of a manifest, and identifies their resources. */

import { countValues } from '@quorate/core/api/depth';
import { isProjectKind, type ManifestKind, ManifestKindSchema } from '@quorate/core/api/manifest-kinds';
import type { FieldPath, ManifestProblem, PlanManifestInput } from '@quorate/core/api/manifests';
import type { AppError } from '@quorate/core/errors/app-error';
import { DOCUMENT_SCHEMAS } from '@quorate/core/manifests/documents';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { parseFullName, toFullName } from '@quorate/core/resources/names';
import { stepsOf } from '@quorate/core/steps/advice';
import { memoizeByObject } from '@quorate/kit/memoize';
import * as z from 'zod';
import type { Described } from './kind-handler';

/** A resource's kind, full name and project. */
export type ResourceId = { readonly kind: ManifestKind } & Pick<Described<ManifestKind>, 'name' | 'project'>;
/** A valid document. `document` is its index in the request. */
export type ParsedDocument = ResourceId & {
  readonly document: number;
  readonly resource: Described<ManifestKind>;
  /** The fields of the metadata with which a document that was read from the API names the version that it edits. */
  readonly version?: { readonly id?: unknown; readonly resourceVersion?: unknown };
};

const HeaderSchema = z.object({
  kind: ManifestKindSchema,
  metadata: z.object({ name: z.string(), project: z.string().optional() }),
});
/** A deletion needs only the names, so that it works without the secrets in the specs. */
const ignoreSpec = memoizeByObject(
  (schema: z.ZodObject): z.ZodObject => schema.extend({ spec: z.unknown().optional() }),
);
const MAX_PROBLEMS_PER_DOCUMENT = 20;
/** The validation of one document cannot be interrupted. The payload of a schedule is not validated. */
const MAX_VALUES_PER_DOCUMENT = 20_000;

/** Returns a text such as "VM web.shop", which identifies a resource in maps and in messages. */
export const toKey = ({ kind, name }: Pick<ResourceId, 'kind' | 'name'>): string => `${kind} ${name}`;

/** Returns the project that contains a resource, or null for a resource of the cluster. */
export const findProject = ({ kind, project }: Pick<ResourceId, 'kind' | 'project'>): string | null =>
  isProjectKind(kind) ? project : null;

/** Converts an error to a problem. `path` applies unless the error is from `fieldError`. */
export const toProblem = (error: AppError, document: number | null, path: FieldPath = []): ManifestProblem => ({
  document,
  path: (error.data.fieldPath as FieldPath | undefined) ?? path,
  code: error.code,
  message: error.message,
  hint: error.hint || undefined,
  ...stepsOf(error),
});

/**
 * Validates each document against the schema of its kind, and rejects duplicates.
 *
 * @param defaultProject - The project of documents without `metadata.project`.
 * @param pause - Is called before each document.
 * @returns `declared` also has the keys of invalid documents, so that a reference to one is not a second problem.
 */
export const parseDocuments = async (input: PlanManifestInput, defaultProject: string, pause: () => Promise<void>) => {
  const documents: ParsedDocument[] = [];
  const problems: ManifestProblem[] = [];
  const declared = new Set<string>();
  for (const [document, value] of input.documents.entries()) {
    await pause();
    if (countValues(value, MAX_VALUES_PER_DOCUMENT, ['payload']) > MAX_VALUES_PER_DOCUMENT) {
      const message = `the document has more than ${MAX_VALUES_PER_DOCUMENT} values`;
      problems.push({ document, path: [], code: 'PAYLOAD_TOO_LARGE', message });
      continue;
    }
    const header = HeaderSchema.safeParse(value);
    if (!header.success) {
      problems.push(...toSchemaProblems(header.error, document));
      continue;
    }
    const { kind, metadata } = header.data;
    const { name, project } = resolveName(kind, metadata.name, metadata.project ?? defaultProject);
    const key = toKey({ kind, name });
    const schema: z.ZodObject = DOCUMENT_SCHEMAS[kind];
    const parsed = (input.mode === 'delete' ? ignoreSpec(schema) : schema).safeParse(value);
    if (!parsed.success) problems.push(...toSchemaProblems(parsed.error, document));
    else if (declared.has(key))
      problems.push({
        document,
        path: ['metadata', 'name'],
        code: 'INVALID_INPUT',
        message: `${key} is defined twice`,
      });
    else {
      const { labels = {}, description = '' } = parsed.data.metadata as Partial<Described<ManifestKind>>;
      const spec = parsed.data.spec as Described<ManifestKind>['spec'];
      const resource = { name, project, labels, description, spec };
      documents.push({ kind, name, project, document, resource, version: parsed.data.metadata as object });
    }
    declared.add(key);
  }
  return { documents, problems, declared };
};

const resolveName = (kind: ManifestKind, name: string, project: string): Pick<ResourceId, 'name' | 'project'> => {
  if (!isProjectKind(kind)) return { name, project: DEFAULT_PROJECT };
  const fullName = toFullName(name, project, kind.toLowerCase());
  return { name: fullName, project: parseFullName(fullName, kind.toLowerCase()).project };
};

const toSchemaProblems = ({ issues }: z.ZodError, document: number): ManifestProblem[] =>
  issues
    .flatMap((issue) =>
      issue.code === 'unrecognized_keys'
        ? issue.keys.map((key) => ({ path: [...issue.path, key], message: 'is not a known field' }))
        : [{ path: issue.path, message: issue.message }],
    )
    .slice(0, MAX_PROBLEMS_PER_DOCUMENT)
    .map(({ path, message }) => ({ document, path: path as FieldPath, code: 'INVALID_INPUT', message }));
