// Generates src/gen/*_pb.ts from the .proto files in this directory. npm downloads the generator on demand, because it
// is about 100 MB and nothing else needs it.
import { execFileSync } from 'node:child_process';

const packages = ['@bufbuild/buf@1.75.0', '@bufbuild/protoc-gen-es@2.13.0'].map((name) => `--package=${name}`);
// Without `--workspaces=false`, npm would run the generator in the workspace's directory instead of this one.
execFileSync('npm', ['exec', '--yes', '--workspaces=false', ...packages, '--', 'buf', 'generate'], {
  cwd: import.meta.dirname,
  stdio: 'inherit',
});
