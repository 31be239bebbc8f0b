import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { etcdctlFlags } from '../harness/etcdctl';
import { childEnv } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { runCommand } from '../harness/run-command';

const MEGABYTE = 1_000_000;

/**
 * Returns about one megabyte of JSON lines that compress like real records, with repeated field names and unique
 * values.
 */
const generateRecords = (): string => {
  let text = '';
  while (text.length < MEGABYTE)
    text += `${JSON.stringify({ v: 1, id: randomBytes(15).toString('base64url'), phase: 'queued', createdAtMs: Date.now() })}\n`;
  return text;
};

/**
 * Writes test data to a replica's etcd, one megabyte per key, under a prefix that Quorate does not use. `random` data
 * is incompressible, and `records` data compresses like real records.
 */
export const fillDatabase = async (
  replica: Replica,
  megabytes: number,
  content: 'random' | 'records' = 'random',
): Promise<void> => {
  const chunk = path.join(replica.dir, 'chunk');
  writeFileSync(chunk, content === 'random' ? randomBytes(MEGABYTE) : generateRecords());
  const put = `etcdctl ${etcdctlFlags(replica).join(' ')} put /bench/{} < ${chunk} > /dev/null`;
  const script = `seq 1 ${megabytes} | xargs -P 4 -I {} sh -c '${put}'`;
  const result = await runCommand(['sh', '-c', script], { env: childEnv({ ETCDCTL_API: '3' }), timeoutMs: 300_000 });
  if (result.code !== 0) throw new Error(`filling the database failed: ${result.stderr}`);
};
