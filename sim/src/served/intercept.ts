/** Passes the calls of patched procedures to the test. This file runs in the simulator. */
import { appRouter } from '@quorate/daemon/api/router';
import { type AnyTRPCProcedure, isTrackedEnvelope, tracked } from '@trpc/server';
import { callIn, world } from '../kernel/world';

type Schema = { readonly parse: (value: unknown) => unknown };
type Stream = { readonly events: AsyncIterable<unknown>; readonly schema: Schema | undefined };
type Resolve = (options: { readonly input: unknown }) => Promise<{ readonly data: unknown }>;
type Definition = AnyTRPCProcedure['_def'] & {
  readonly middlewares: Resolve[];
  readonly meta?: { readonly rest?: { readonly events?: Schema } };
};

/** @param runPatch - Runs the test's patch, which can request the real response with `runReal(id)`. */
export const createInterceptor = (runPatch: (path: string, input: unknown, id: number) => Promise<unknown>) => {
  const restores = new Map<string, () => void>();
  const reals = new Map<number, () => Promise<unknown>>();
  let count = 0;

  const patch = (path: string, input: unknown, real: () => Promise<unknown>): Promise<unknown> => {
    const id = count++;
    const daemon = world.current;
    reals.set(id, () => callIn(daemon, real));
    return runPatch(path, input, id).finally(() => reals.delete(id));
  };

  async function* patchEvents(path: string, input: unknown, { events, schema }: Stream) {
    for await (const event of events) {
      const isTracked = isTrackedEnvelope(event);
      const patched = await patch(path, input, async () => (isTracked ? event[1] : event));
      schema?.parse(patched);
      yield isTracked ? tracked(event[0], patched) : patched;
    }
  }

  return {
    /**
     * Wraps the procedure's resolver, which is its last middleware. Every transport therefore sees the patch, and the
     * access checks, the audit log and both schemas still apply.
     */
    intercept: (path: string): void => {
      const procedure: AnyTRPCProcedure | undefined = Reflect.get(appRouter._def.procedures, path);
      if (procedure === undefined) throw new Error(`the API has no procedure ${path}`);
      if (restores.has(path)) return;
      const { middlewares, type, meta } = procedure._def as Definition;
      const resolve = middlewares.pop() as Resolve;
      restores.set(path, () => middlewares.splice(-1, 1, resolve));
      middlewares.push(async (options) => {
        const real = async () => (await resolve(options)).data;
        const data =
          type === 'subscription'
            ? patchEvents(path, options.input, {
                events: (await real()) as Stream['events'],
                schema: meta?.rest?.events,
              })
            : await patch(path, options.input, real);
        return { ok: true, data };
      });
    },
    runReal: (id: number): Promise<unknown> | undefined => reals.get(id)?.(),
    restoreAll: (): void => {
      for (const restore of restores.values()) restore();
      restores.clear();
    },
  };
};
