/** The placement rules in a VM's spec: node selectors and anti-affinity, each required or preferred. */
import * as z from 'zod';
import { compileSelector, isSatisfiable, LabelSelectorSchema } from '../resources/label-selector';
import type { Labels } from '../resources/metadata';

const MAX_SELECTORS = 8;
const MAX_SELECTOR_LENGTH = 256;
export const MAX_SPREAD_VMS = 32;

const StoredSelectorsSchema = z.array(z.string().max(MAX_SELECTOR_LENGTH)).max(MAX_SELECTORS);
/** The rules as they are stored. A node can report them, so every field has a size limit. */
export const PlacementRulesSchema = z.object({
  requiredNodeSelectors: StoredSelectorsSchema,
  preferredNodeSelectors: StoredSelectorsSchema,
  requiredAntiAffinity: StoredSelectorsSchema,
  preferredAntiAffinity: StoredSelectorsSchema,
  /** Preferred anti-affinity to single VMs. An entry is a VM's ID, or the full name of a VM that did not exist yet. */
  spread: z.array(z.string().max(64)).max(MAX_SPREAD_VMS),
});
export type PlacementRules = z.infer<typeof PlacementRulesSchema>;

export const NO_PLACEMENT_RULES: PlacementRules = {
  requiredNodeSelectors: [],
  preferredNodeSelectors: [],
  requiredAntiAffinity: [],
  preferredAntiAffinity: [],
  spread: [],
};

const SelectorsSchema = z
  .array(
    LabelSelectorSchema.max(MAX_SELECTOR_LENGTH, { abort: true }).refine(
      (selector) => selector.trim() !== '',
      'must not be empty',
    ),
  )
  .max(MAX_SELECTORS, { abort: true })
  .superRefine((selectors, context) => {
    const index = selectors.findIndex((selector) => !isSatisfiable(selector));
    const message = 'can never match, because its terms contradict each other';
    if (index >= 0) context.addIssue({ code: 'custom', path: [index], message });
  });
/** The rules in a request. An omitted list is empty for a new VM, and unchanged for an existing VM. */
export const PlacementRulesInputSchema = z.strictObject({
  requiredNodeSelectors: SelectorsSchema.refine(
    (selectors) => !selectors.every(isSatisfiable) || isSatisfiable(selectors.join(',')),
    'no host can match all of these selectors, because they contradict each other',
  )
    .optional()
    .describe('Label selectors that the node must all match.'),
  preferredNodeSelectors: SelectorsSchema.optional().describe('Label selectors that the node should match.'),
  requiredAntiAffinity: SelectorsSchema.optional().describe(
    'Label selectors for VMs that must not share a node with this VM.',
  ),
  preferredAntiAffinity: SelectorsSchema.optional().describe(
    'Label selectors for VMs that should not share a node with this VM.',
  ),
});
export type PlacementRulesInput = z.output<typeof PlacementRulesInputSchema>;

/** Applies the lists in a request to a VM's rules. Returns undefined if the VM has never had a rule. */
export const mergePlacementRules = (
  current: PlacementRules | undefined,
  changes: PlacementRulesInput & { readonly spread?: string[] | undefined },
): PlacementRules | undefined => {
  const lists = Object.entries(changes).filter(([, list]) => list !== undefined);
  if (current === undefined && lists.every(([, list]) => list?.length === 0)) return undefined;
  return { ...(current ?? NO_PLACEMENT_RULES), ...Object.fromEntries(lists) };
};

type Selector = { readonly text: string; readonly isRequired: boolean; readonly matches: (labels: Labels) => boolean };
export type CompiledRules = {
  readonly nodeSelectors: readonly Selector[];
  readonly antiAffinity: readonly Selector[];
  readonly spread: readonly string[];
};

const compileAll = (required: readonly string[], preferred: readonly string[]): Selector[] =>
  [...required, ...preferred].map((text, index) => ({
    text,
    isRequired: index < required.length,
    matches: compileSelector(text),
  }));

/** Parses the selectors of the rules once, so that the scheduler can evaluate them for many nodes and VMs. */
export const compileRules = (rules: PlacementRules = NO_PLACEMENT_RULES): CompiledRules => ({
  nodeSelectors: compileAll(rules.requiredNodeSelectors, rules.preferredNodeSelectors),
  antiAffinity: compileAll(rules.requiredAntiAffinity, rules.preferredAntiAffinity),
  spread: rules.spread,
});

/** Returns true if the rules keep the VM apart from other VMs. */
export const hasAntiAffinity = ({ antiAffinity, spread }: CompiledRules): boolean =>
  antiAffinity.length > 0 || spread.length > 0;

/** Returns the kind and a description of each placement rule of a VM, for display. */
export const listPlacementRules = (rules: PlacementRules): (readonly [string, string])[] => [
  ...rules.requiredNodeSelectors.map((selector) => ['Host selector', `${selector} (required)`] as const),
  ...rules.preferredNodeSelectors.map((selector) => ['Host selector', `${selector} (preferred)`] as const),
  ...rules.requiredAntiAffinity.map((selector) => ['Anti-affinity', `${selector} (required)`] as const),
  ...rules.preferredAntiAffinity.map((selector) => ['Anti-affinity', `${selector} (preferred)`] as const),
  ...rules.spread.map((vm) => ['Anti-affinity', `VM ${vm} (preferred)`] as const),
];
