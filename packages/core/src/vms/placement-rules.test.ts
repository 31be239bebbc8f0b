import { describe, expect, it } from 'vitest';
import { mergePlacementRules, NO_PLACEMENT_RULES, PlacementRulesInputSchema } from './placement-rules';

describe('placement rules in a request', () => {
  const isAccepted = (requiredNodeSelectors: string[]) =>
    PlacementRulesInputSchema.safeParse({ requiredNodeSelectors }).success;

  it.each([[['']], [['zone=a,zone=b']], [['zone=a', 'zone!=a']], [['gpu', '!gpu']], [['zone in (a,b),!zone']]])(
    'rejects %j, which can never match',
    (selectors) => expect(isAccepted(selectors)).toBe(false),
  );

  it.each([[['zone in (a,b)', 'zone!=a']], [['zone,zone!=a']], [['!zone,zone!=a']], [['zone=a', 'rack=b']]])(
    'accepts %j',
    (selectors) => expect(isAccepted(selectors)).toBe(true),
  );

  it('replaces only the given lists, and keeps empty lists after the last rule is removed', () => {
    expect(mergePlacementRules(undefined, { spread: [] })).toBeUndefined();
    const rules = mergePlacementRules(undefined, { spread: ['db'], requiredAntiAffinity: ['app=web'] });
    const spreadOnly = mergePlacementRules(rules, { requiredAntiAffinity: [], spread: undefined });
    expect(spreadOnly).toEqual({ ...NO_PLACEMENT_RULES, spread: ['db'] });
    expect(mergePlacementRules(spreadOnly, { spread: [] })).toEqual(NO_PLACEMENT_RULES);
  });
});
