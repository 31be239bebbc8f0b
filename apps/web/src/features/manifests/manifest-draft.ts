/** Converts the values of the Apply manifest page to a request, and finds the problems that need no replica. Pure. */
import {
  MANIFEST_BODY_MAX_BYTES,
  MAX_DOCUMENTS,
  type PlanManifestInput,
  PlanManifestInputSchema,
} from '@quorate/core/api/manifests';
import { toAppError } from '@quorate/core/errors/app-error';
import {
  getDocumentProject,
  type ParsedDocument,
  type Problem,
  parseManifestFiles,
} from '@quorate/core/manifests/parse';
import { formatBytes, formatCount } from '../../lib/format';

export type ManifestDraft = {
  readonly text: string;
  /** The values for `!secret NAME`, by name. */
  readonly secrets: Readonly<Record<string, string>>;
  /** The name of the set, or an empty string for none. */
  readonly set: string;
  readonly prune: boolean;
  /** The project in the switcher, or null for all projects. */
  readonly project: string | null;
};

type ParsedDraft = {
  readonly documents: readonly ParsedDocument[];
  /** The request for a plan. It is valid only if there are no problems. */
  readonly input: PlanManifestInput;
  readonly problems: readonly Problem[];
};

/** Returns a problem that concerns no single line. */
export const toGeneralProblem = (message: string, hint?: string): Problem => ({ code: 'INVALID_INPUT', message, hint });

/** Lists the names after `!secret`. Text that cannot be parsed has none. */
export const listSecretNames = (text: string): string[] => {
  const names = new Set<string>();
  const find = (name: string): string => {
    names.add(name);
    return name;
  };
  if (text.includes('!secret')) parseText(text, find);
  return [...names].filter((name) => /^\w+$/.test(name));
};

/** Parses the draft. A plan always allows data loss, because the user confirms that loss after seeing the plan. */
export const parseDraft = ({ text, secrets, set, prune, project }: ManifestDraft): ParsedDraft => {
  const { documents, problems } = parseText(text, (name) => (Object.hasOwn(secrets, name) ? secrets[name] : undefined));
  const input = {
    documents: documents.map(({ value }) => value),
    mode: 'apply',
    set: set.trim() || undefined,
    prune: prune && set.trim() !== '',
    allowDataLoss: true,
  } as const;
  if (problems.length > 0) return { documents, input, problems };
  return { documents, input, problems: [...findInputProblems(input), ...findOtherProjects(documents, project)] };
};

const parseText = (text: string, find: (name: string) => string | undefined) => {
  try {
    return parseManifestFiles([{ name: '', text }], { find, describeSource: () => 'Enter its value under Secrets.' });
  } catch (error) {
    const { message, hint } = toAppError(error);
    return { documents: [], problems: [toGeneralProblem(message, hint)] };
  }
};

const findInputProblems = (input: PlanManifestInput): Problem[] => {
  const { length } = input.documents;
  if (length === 0) return [toGeneralProblem('the manifest is empty', 'Paste or upload YAML.')];
  if (length > MAX_DOCUMENTS)
    return [toGeneralProblem(`the manifest must contain at most ${formatCount(MAX_DOCUMENTS)} documents`)];
  if (new Blob([JSON.stringify(input)]).size > MANIFEST_BODY_MAX_BYTES)
    return [toGeneralProblem(`the manifest exceeds the limit of ${formatBytes(MANIFEST_BODY_MAX_BYTES)}`)];
  if (PlanManifestInputSchema.shape.set.safeParse(input.set).success) return [];
  return [toGeneralProblem('the name of the set is not valid', 'Use up to 40 lowercase letters, digits and hyphens.')];
};

/** A user who has selected the project `staging` does not expect an export of production to change production. */
const findOtherProjects = (documents: readonly ParsedDocument[], selected: string | null): Problem[] =>
  documents.flatMap((document) => {
    const project = getDocumentProject(document) ?? selected;
    if (selected === null || project === selected) return [];
    const message = `must match the selected project ${selected}, but is ${project}`;
    const hint = 'Remove metadata.project, or select another project in the header.';
    return [{ ...toGeneralProblem(message, hint), ...document.locate(['metadata', 'project']) }];
  });
