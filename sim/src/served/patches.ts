/** Lets a test change the responses of procedures, for states that the models cannot produce. */
import type { Api } from '../cluster/api';

type Call = <T>(name: string, ...args: unknown[]) => Promise<T>;
type Signature<Input, Output> = { readonly input: Exclude<Input, void>; readonly output: Output };

/** The dotted names of the procedures. */
type Path<Routes = Api> = {
  [Name in keyof Routes & string]: ToSignature<Routes[Name]> extends never ? `${Name}.${Path<Routes[Name]>}` : Name;
}[keyof Routes & string];
type Route<P, Routes = Api> = P extends `${infer Name}.${infer Rest}`
  ? Route<Rest, Routes[Name & keyof Routes]>
  : Routes[P & keyof Routes];
type ToSignature<R> = R extends
  | { readonly query: (input: infer Input) => Promise<infer Output> }
  | { readonly mutate: (input: infer Input) => Promise<infer Output> }
  | { readonly subscribe: (input: infer Input, options: { onData: (event: infer Output) => void }) => unknown }
  ? Signature<Input, Output>
  : never;

/** The response of a procedure, or one event of a subscription. */
export type Output<P extends Path> = ToSignature<Route<P>>['output'];
export type Input<P extends Path> = ToSignature<Route<P>>['input'];

type Patch<In, Out> = (real: () => Promise<Out>, input: In) => Out | Promise<Out>;
/** The routers that have `list`, `get` and `watch`. */
type Kind = {
  [Name in keyof Api]: Api[Name] extends Record<'list' | 'get' | 'watch', unknown> ? Name : never;
}[keyof Api];
type Resource<K extends Kind> = ToSignature<Route<`${K}.get`>>['output'];

export type Patches = Omit<ReturnType<typeof createPatches>, 'runPatch'>;

export const createPatches = (call: Call) => {
  const patches = new Map<string, Patch<never, unknown>>();
  const setPatch = async <Out>(path: string, patch: Patch<never, Out>): Promise<void> => {
    patches.set(path, patch as Patch<never, unknown>);
    await call('intercept', path);
  };
  return {
    /**
     * Replaces the response of a procedure on all replicas, until `clearPatches` or the next patch of that procedure.
     * `real` runs the procedure. A subscription that starts afterward is patched event by event. The patch may throw an
     * `AppError`. A response that does not match the procedure's schema fails the test.
     */
    patch: <P extends Path>(path: P, patch: NoInfer<Patch<Input<P>, Output<P>>>): Promise<void> =>
      setPatch(path, patch),
    /** Patches each resource in the responses of a kind's `get`, `list` and `watch`. */
    patchEach: async <K extends Kind>(
      kind: K,
      change: NoInfer<(resource: Resource<K>) => Resource<K>>,
    ): Promise<void> => {
      const changeAll =
        (field: string): Patch<never, Record<string, Resource<K>[]>> =>
        async (real) => {
          const response = await real();
          return { ...response, [field]: response[field]?.map(change) ?? [] };
        };
      await setPatch<Resource<K>>(`${kind}.get`, async (real) => change(await real()));
      await setPatch(`${kind}.list`, changeAll('items'));
      await setPatch(`${kind}.watch`, changeAll('changed'));
    },
    /** Returns a list that collects the validated inputs of a procedure. With `response`, the procedure does not run. */
    spy: async <P extends Path>(path: P, response?: NoInfer<Output<P>>): Promise<Input<P>[]> => {
      const inputs: Input<P>[] = [];
      await setPatch(path, (real, input) => {
        inputs.push(input);
        return response ?? real();
      });
      return inputs;
    },
    clearPatches: (): void => patches.clear(),
    runPatch: (path: string, input: never, id: number): unknown => {
      const real = () => call('runReal', id);
      const patch = patches.get(path);
      return patch === undefined ? real() : patch(real, input);
    },
  };
};
