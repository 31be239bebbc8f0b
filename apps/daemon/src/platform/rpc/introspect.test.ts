import { expect, it } from 'vitest';
import * as z from 'zod';
import { t } from './init';
import { listProcedures } from './introspect';

it('lists nested procedures in order, with their type, metadata and schemas', () => {
  const input = z.object({ name: z.string() });
  const output = z.boolean();
  const base = t.procedure.meta({ localOnly: true }).meta({ record: 'never' });
  const create = base
    .input(input)
    .output(output)
    .mutation(() => true);
  const router = t.router({ vm: t.router({ disk: { create } }), ping: t.procedure.query(() => 'pong') });

  expect(listProcedures(router)).toEqual([
    {
      procedure: 'vm.disk.create',
      type: 'mutation',
      meta: { localOnly: true, record: 'never' },
      inputs: [input],
      output,
    },
    { procedure: 'ping', type: 'query', meta: {}, inputs: [], output: undefined },
  ]);
});
