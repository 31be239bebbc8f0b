import { describe, expect, it } from 'vitest';
import { SCOPES } from '../access/role';
import { BUILT_IN_KINDS, type KindRule } from './built-in-kinds';
import { canReadKind, getJobProject, requireCancelJob, requireChangeKind, requireCreateJob } from './job-access';
import { isBuiltInKind } from './job-class';

const admin = { name: 'ada', role: 'admin', scopes: null } as const;

describe('job kind permissions', () => {
  it.each(Object.entries<KindRule>(BUILT_IN_KINDS))('%s has a consistent declaration', (kind, rule) => {
    expect(isBuiltInKind(kind)).toBe(true);
    // Otherwise, a token with only the scope `jobs` could delay the job by pausing its queue.
    // A command is an application's job, which runs in that application's queue.
    if (rule.scope !== 'jobs' && kind !== 'command.run') expect(rule.queue).toBeDefined();
    // Users can enqueue these kinds, so the daemon must bind their payloads (`vm-backups/job-bindings.ts`).
    if (rule.hasProject && rule.command === undefined) expect(['vm.backup', 'vm.backup-verify']).toContain(kind);
    // The error for a denied retry names the command.
    if (rule.isDestructive) expect(rule.command).toBeDefined();
  });

  it('restrict an undeclared reserved kind to administrators without a scope limit', () => {
    const kind = 'vm.from-a-newer-version';
    expect(canReadKind({ ...admin, scopes: SCOPES }, kind)).toBe(false);
    expect(() => requireChangeKind({ ...admin, scopes: SCOPES }, kind)).toThrow('beyond its scopes');
    expect(() => requireChangeKind({ ...admin, role: 'operator' }, kind)).toThrow('requires the role admin');
    expect(() => requireChangeKind(admin, kind)).not.toThrow();
    expect(() => requireCreateJob(admin, { kind, queue: 'default' })).toThrow('the prefix "vm" is reserved');
  });

  it('treat the name of an object property as an external kind', () => {
    expect(() =>
      requireCreateJob({ ...admin, scopes: ['jobs'] }, { kind: 'constructor', queue: 'constructor' }),
    ).not.toThrow();
  });
});

describe('jobs in projects', () => {
  it.each([
    ['vm.start', { name: 'web', project: 'default' }, 'default'],
    ['vm.start', { name: 'web.blog', project: 'shop' }, 'shop'],
    ['vm.backup-delete', { id: '1', vm: 'web.shop' }, null],
    ['image.import', { name: 'debian-12.5@shop', project: 'shop' }, 'shop'],
    ['vm.backup-scan', { project: 'shop' }, null],
    ['email.send', { project: 'shop' }, null],
  ])('assigns %s with %j to the project %s', (kind, payload, project) => {
    expect(getJobProject({ kind, payload })).toBe(project);
  });

  it('lets a developer cancel the jobs of the project, except migrations', () => {
    const caller = { ...admin, role: 'member', projectRoles: { shop: 'developer', blog: 'viewer' } } as const;
    const cancel = (kind: string, project: string) => () => requireCancelJob(caller, { id: '1', kind, project });
    expect(cancel('vm.create', 'shop')).not.toThrow();
    expect(cancel('vm.migrate', 'shop')).toThrow('requires the role');
    expect(cancel('vm.create', 'blog')).toThrow('requires the role');
    expect(cancel('vm.create', 'default')).toThrow('does not exist');
  });
});
