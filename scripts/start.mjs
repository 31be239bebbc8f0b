#!/usr/bin/env node
// `npm start` in a checkout, and `quorate-lab` of the npm package: runs setup, and then the lab (a local cluster) until
// Ctrl-C. In a checkout, the lab builds the dashboard itself while its replicas start.
import { which } from './lib/exec.mjs';
import { runProgram } from './lib/program.mjs';

const args = process.argv.slice(2);
const isHelp = args.includes('--help') || args.includes('-h');
const hasQemu = which('qemu-img') !== undefined;
const tools = isHelp ? { etcd: false } : { labEtcd: true, network: hasQemu, restic: hasQemu };
process.exitCode = await runProgram({ name: 'lab', args, describe: 'The lab', needs: { dashboard: false, ...tools } });
