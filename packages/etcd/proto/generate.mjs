// Writes src/gen/*_pb.ts from the .proto files beside this one. npm fetches the generator for it: nothing else wants its hundred megabytes.
import { execFileSync } from 'node:child_process';

const packages = ['@bufbuild/buf@1.75.0', '@bufbuild/protoc-gen-es@2.13.0'].map((name) => `--package=${name}`);
// Without `--workspaces=false` npm would run it in the workspace's directory, not in this one.
execFileSync('npm', ['exec', '--yes', '--workspaces=false', ...packages, '--', 'buf', 'generate'], {
  cwd: import.meta.dirname,
  stdio: 'inherit',
});
