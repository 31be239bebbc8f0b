import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { CreateJoinTokenInputSchema } from '@quorate/core/api/join-tokens';
import { CreateVmInputSchema } from '@quorate/core/api/vms';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { compileWhenHot } from './hot-schemas';

it('compiles a schema at the use that was named, also for whoever held its method before', () => {
  const schema = z.object({ name: z.string() });
  const [{ run }, parse, used] = [schema._zod, schema.parse.bind(schema), compileWhenHot([schema, undefined], 2)];
  used();
  expect(schema._zod.run).toBe(run);
  used();
  expect(schema._zod.run).not.toBe(run);
  expect(parse({ name: 'a', more: 1 })).toEqual({ name: 'a' });
});

it.each<[string, z.ZodObject, object]>([
  ['a job', EnqueueJobSchema, { kind: 'mail.send', payload: { to: ['a'] }, delay: '5s', retry: { attempts: 2 }, after: ['abcdefgh'] }],
  ['a join token', CreateJoinTokenInputSchema, { kind: 'cluster', ttl: '1h', maxUses: 2 }],
  ['a machine', CreateVmInputSchema, { name: 'web', image: 'tiny', cpus: 2, nics: [{ network: 'default' }] }],
])('leaves what is taken, given and said of %s as it was', (_what, declared, good) => {
  const [cold, hot] = [declared.strict(), declared.strict()];
  compileWhenHot([hot], 1)();
  expect(hot._zod.bag['validator']).toBeDefined();
  expect(hot.parse(good)).toEqual(cold.parse(good));
  const fields = fc.constantFrom(...Object.keys(declared.shape), 'unknown');
  fc.assert(
    fc.property(fields, fc.oneof(fc.jsonValue(), fc.constantFrom(undefined, 0, 1, '', '5s', 'web', [], {})), (name, value) => {
      const [one, other] = [cold, hot].map((schema) => schema.safeParse({ ...good, [name]: value }));
      expect([other?.data, other?.error?.issues]).toEqual([one?.data, one?.error?.issues]);
    }),
    { numRuns: 500 },
  );
});
