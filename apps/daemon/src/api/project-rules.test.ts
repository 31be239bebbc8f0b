// Checks the project rules that the routes declare. `main/project-access.int.test.ts` tests them on a real replica.

import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { t } from '../platform/rpc/init';
import { listProcedures, type ProcedureDeclaration } from '../platform/rpc/introspect';
import { operatorProcedure } from '../platform/rpc/procedures';
import { getRequiredProjectRole, NEW_NAME } from '../platform/rpc/project-access';
import { getInputSchema, isNeutralField, listTextFields, REFERENCE_FIELDS } from './testing/input-fields';
import { resourceRoutes } from './testing/resource-routes';

const findProblems = (declaration: ProcedureDeclaration): string[] => {
  const { procedure, meta, type } = declaration;
  const rule = meta.project;
  if (rule === undefined) return [`${procedure} does not declare meta.project`];
  const role = getRequiredProjectRole(meta);
  if (rule === 'cluster-only' || role === null) return [];
  const fields = listTextFields(getInputSchema(declaration));
  const ownerField = procedure.startsWith('projects.') ? 'name' : 'id';
  const { names = [] } = rule;
  const subjects = [
    ...names,
    ...(rule.nameList === undefined ? [] : [rule.nameList]),
    // The project check reads `metadata.project` only together with a new name that comes first.
    ...(names[0] === NEW_NAME ? ['metadata.project'] : []),
    ...(rule.findOwner ? [ownerField] : []),
  ];
  const isReference = (name = '') => subjects.length > 0 && REFERENCE_FIELDS.includes(name);
  const problems = fields
    .filter(
      (path) => !subjects.includes(path.join('.')) && !isReference(path.at(-1)) && !isNeutralField(procedure, path),
    )
    .map((path) => `${procedure} has no project check for ${path.join('.')}`);
  for (const subject of subjects)
    if (!fields.some((path) => path.join('.') === subject)) problems.push(`${procedure} has no field ${subject}`);
  if (type === 'mutation' && (role !== 'developer' || (subjects.length === 0 && !procedure.startsWith('sshKeys.'))))
    problems.push(`${procedure} must require the developer role for a named resource`);
  return problems;
};

describe('project rules', () => {
  it('cover every resource route and every text field that members can send (see "Add a route" in CHECKLISTS.md)', () => {
    const procedures = listProcedures(t.router(resourceRoutes));
    expect(procedures.length).toBeGreaterThan(100);
    expect(procedures.flatMap(findProblems)).toEqual([]);
  });

  it.each(Object.entries(RESOURCE_KINDS))('of %s match the scope of the kind', (router, { scope }) => {
    const procedures = listProcedures(t.router(resourceRoutes));
    const getRole = (operation: string) => {
      const declaration = procedures.find(({ procedure }) => procedure === `${router}.${operation}`);
      return getRequiredProjectRole((declaration ?? expect.unreachable(`${operation} is missing`)).meta);
    };
    expect(getRole('watch')).toBe(getRole('list'));
    const changeRole = scope === 'project' ? 'developer' : null;
    expect([getRole('setMetadata'), getRole('delete')]).toEqual([changeRole, changeRole]);
    if (scope === 'project') expect(['list', 'get', 'create'].map(getRole)).toEqual(['viewer', 'viewer', 'developer']);
  });

  it('are reported as incomplete for a route without a rule and for an unchecked field', () => {
    const base = operatorProcedure.input(z.object({ name: z.string(), disks: z.array(z.object({ vm: z.string() })) }));
    const router = t.router({
      undeclared: base.mutation(() => null),
      create: operatorProcedure
        .meta({ project: { names: ['name'] } })
        .input(RESOURCE_KINDS.securityGroups.createSchema)
        .mutation(() => null),
      partial: base.meta({ project: { names: ['name'] } }).mutation(() => null),
    });
    expect(listProcedures(router).flatMap(findProblems)).toEqual([
      'undeclared does not declare meta.project',
      'create has no project check for metadata.name',
      'create has no project check for metadata.project',
      'create has no field name',
      'partial has no project check for disks.vm',
    ]);
  });
});
