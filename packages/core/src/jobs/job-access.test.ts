import { describe, expect, it } from 'vitest';
import { SCOPES } from '../access/role';
import { BUILT_IN_KINDS, type KindRule } from './built-in-kinds';
import { canReadKind, requireChangeKind, requireCreateJob } from './job-access';
import { isBuiltInKind } from './job-class';

const admin = { name: 'ada', role: 'admin', scopes: null } as const;

describe('job kind permissions', () => {
  it.each(Object.entries<KindRule>(BUILT_IN_KINDS))('%s has a consistent declaration', (kind, rule) => {
    expect(isBuiltInKind(kind)).toBe(true);
    // Otherwise, a token with only the scope `jobs` could delay the job by pausing its queue.
    if (rule.scope !== 'jobs') expect(rule.queue).toBeDefined();
    // The error for a denied retry names the command.
    if (rule.isDestructive) expect(rule.command).toBeDefined();
  });

  it('restrict an undeclared reserved kind to administrators without a scope limit', () => {
    const kind = 'vm.from-a-newer-version';
    expect(canReadKind({ ...admin, scopes: SCOPES }, kind)).toBe(false);
    expect(() => requireChangeKind({ ...admin, scopes: SCOPES }, kind)).toThrow('requires all scopes');
    expect(() => requireChangeKind({ ...admin, role: 'operator' }, kind)).toThrow('requires the role admin');
    expect(() => requireChangeKind(admin, kind)).not.toThrow();
    expect(() => requireCreateJob(admin, { kind, queue: 'default' })).toThrow('unknown job kind');
  });

  it('treat the name of an object property as an external kind', () => {
    expect(() =>
      requireCreateJob({ ...admin, scopes: ['jobs'] }, { kind: 'constructor', queue: 'constructor' }),
    ).not.toThrow();
  });
});
