import { build } from 'esbuild';
import { programOptions, programSources } from '../../../bundle-daemon.mjs';

const bundles = new Map<string, Promise<string>>();

/** Returns the text of the program whose entry point has the absolute path `file`, as a release would contain it. */
export const bundleProgram = (file: string): Promise<string> => {
  const bundle =
    bundles.get(file) ??
    build({ ...programOptions, entryPoints: [file], write: false }).then(
      ({ outputFiles }) => outputFiles[0]?.text ?? '',
    );
  bundles.set(file, bundle);
  return bundle;
};

/** Returns the text of one of the daemon's programs. */
export const readProgram = (name: keyof typeof programSources): Promise<string> => bundleProgram(programSources[name]);
