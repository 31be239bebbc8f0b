/** Makes sure that a call without a model fails the simulation instead of reaching the real computer. */

/** The calls without a model that a simulation has made. */
export const unmodeledCalls = new Set<string>();

/** Records a call without a model, and returns an error to throw. The product may catch the error, but not the record. */
export const unmodeled = (call: string): Error => {
  unmodeledCalls.add(call);
  return new Error(`the simulator has no model of ${call}`);
};

/** Replaces properties, including those that are read-only. */
export const replace = (target: object, replacements: object): void => {
  for (const [name, value] of Object.entries(replacements))
    Object.defineProperty(target, name, { value, configurable: true, writable: true, enumerable: true });
};

/** Replaces all functions of a module, except its classes. A function without a replacement throws. */
export const replaceAll = (moduleName: string, target: object, replacements: object): void => {
  for (const [name, value] of Object.entries(target)) {
    const reject = (): never => {
      throw unmodeled(`${moduleName}.${name}`);
    };
    if (typeof value === 'function' && /^[a-z]/.test(name)) replace(target, { [name]: reject });
  }
  replace(target, replacements);
};
