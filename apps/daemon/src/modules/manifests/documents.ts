/** Parses the documents of a manifest, and identifies their resources. */
import type { FieldPath, ManifestProblem, PlanManifestInput } from '@quorate/core/api/manifests';
import type { AppError } from '@quorate/core/errors/app-error';
import { DOCUMENT_SCHEMAS } from '@quorate/core/manifests/documents';
import { isProjectKind, type ManifestKind, ManifestKindSchema } from '@quorate/core/manifests/kinds';
import { getProjectOf, toFullName } from '@quorate/core/resources/names';
import { memoizeByObject } from '@quorate/kit/memoize';
import { z } from 'zod';
import type { Described } from './kind-handler';

/** A resource's kind and full name. */
export type ResourceId = { readonly kind: ManifestKind; readonly name: string };
/** A valid document. `document` is its index in the request. */
export type ParsedDocument = ResourceId & { readonly document: number; readonly resource: Described<ManifestKind> };

const HeaderSchema = z.object({
  kind: ManifestKindSchema,
  metadata: z.object({ name: z.string(), project: z.string().optional() }),
});
/** A deletion needs only the names, so that it works without the secrets in the specs. */
const ignoreSpec = memoizeByObject(
  (schema: z.ZodObject): z.ZodObject => schema.extend({ spec: z.unknown().optional() }),
);
const MAX_PROBLEMS_PER_DOCUMENT = 20;

/** Returns a text such as "VM web.shop", which identifies a resource in maps and in messages. */
export const toKey = ({ kind, name }: ResourceId): string => `${kind} ${name}`;

/** Returns the project that contains a resource, or null for a resource of the cluster. */
export const findProject = ({ kind, name }: ResourceId): string | null =>
  isProjectKind(kind) ? getProjectOf(name, kind.toLowerCase()) : null;

/** Converts an error to a problem. `path` applies unless the error is from `fieldError`. */
export const toProblem = (error: AppError, document: number | null, path: FieldPath = []): ManifestProblem => ({
  document,
  path: (error.data.fieldPath as FieldPath | undefined) ?? path,
  code: error.code,
  message: error.message,
  hint: error.hint || undefined,
});

/**
 * Validates each document against the schema of its kind, and rejects duplicates.
 *
 * @param defaultProject - The project of documents without `metadata.project`.
 * @returns `declared` also has the keys of invalid documents, so that a reference to one is not a second problem.
 */
export const parseDocuments = (input: PlanManifestInput, defaultProject: string) => {
  const documents: ParsedDocument[] = [];
  const problems: ManifestProblem[] = [];
  const declared = new Set<string>();
  for (const [document, value] of input.documents.entries()) {
    const header = HeaderSchema.safeParse(value);
    if (!header.success) {
      problems.push(...toSchemaProblems(header.error, document));
      continue;
    }
    const { kind, metadata } = header.data;
    const { name: localName, project = defaultProject } = metadata;
    const name = isProjectKind(kind) ? toFullName(localName, project, kind.toLowerCase()) : localName;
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
      documents.push({ kind, name, document, resource: { name, labels, description, spec } });
    }
    declared.add(key);
  }
  return { documents, problems, declared };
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
