/** A schema that zod has compiled parses several times as fast. Compiling takes milliseconds and memory, and most schemas are used once in a while or never. */
import { z } from 'zod';

/** To be called at each use of these schemas: with so many, within that time, they are compiled in place. What they accept, give and say stays the same. */
export const compileWhenHot = (schemas: readonly unknown[], uses: number, withinMs = Number.POSITIVE_INFINITY): (() => void) => {
  let [count, sinceMs, isCompiled] = [0, 0, false];
  return () => {
    if (isCompiled) return;
    const nowMs = performance.now();
    if (count === 0 || nowMs - sinceMs > withinMs) [count, sinceMs] = [0, nowMs];
    count += 1;
    if (count < uses) return;
    isCompiled = true;
    // As "zod/compile" does with every schema: whoever holds one of its methods gains too.
    for (const schema of schemas) if (schema instanceof z.ZodType && schema._zod.bag['validator'] === undefined) take(schema, z.compile(schema));
  };
};

const take = ({ _zod: own }: z.ZodType, { _zod: compiled }: z.ZodType): void => {
  own.run = compiled.run;
  own.bag['validator'] = compiled.bag['validator'];
};
