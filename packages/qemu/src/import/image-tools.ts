/** Runs the decompressors and `qemu-img` on untrusted images, in a sandbox and with bounded time and output. */

import { AppError } from '@quorate/core/errors/app-error';
import type { SourceFormat } from '@quorate/core/vms/image';
import type { ExecFilesResult } from '@quorate/kit/exec-files';
import { abortOnHang } from '@quorate/kit/isolated-directories';
import { chmod, readFile, stat, writeFile } from '@quorate/kit/isolated-fs';
import * as z from 'zod';
import { HEAD_BYTES } from './boot-layout';
import { type Compression, invalidImageError } from './formats';
import { findProgram, listSandboxes, SANDBOX_FILES, type Sandbox } from './sandbox';

/** A file that all users may read, in a directory that only the agent can enter. `name` is used in messages. */
type InputFile = { readonly name: string; readonly path: string };
/** Content that is read as it arrives. */
type InputStream = { readonly name: string; readonly content: AsyncIterable<Uint8Array> };
type InputImage = InputFile & { readonly format: SourceFormat };
type Consume = (content: AsyncIterable<Buffer>) => Promise<void>;
/** A file that is created for the program, and that the program cannot grow beyond `maxBytes`. */
type OutputFile = { readonly path: string; readonly maxBytes: number };
type Invocation = {
  readonly command: string[];
  readonly input: string | InputStream['content'];
  readonly output: Consume | OutputFile;
};

/** A program may run for ten minutes, plus one second for each MiB of its input and of its output file. */
const TIME_LIMIT = { baseMs: 600_000, bytesPerMs: 2 ** 20 / 1_000 };
const MAX_JSON_CHARS = 65_536;
/** The exit status of `qemu-img check` for leaked clusters, which waste space but lose no data. */
const EXIT_LEAKS_ONLY = 3;
const DECOMPRESSORS = {
  gzip: { args: ['-dc'], debianPackage: 'gzip' },
  lzop: { args: ['-dc'], debianPackage: 'lzop' },
  xz: { args: ['-dc', '--memlimit-decompress=1GiB'], debianPackage: 'xz-utils' },
  zstd: { args: ['-dcq', '--memory=1024MB'], debianPackage: 'zstd' },
} satisfies Record<Compression, unknown>;
const MeasurementSchema = z.object({ required: z.number().int().nonnegative() });

/** Returns the QEMU file name of the input, with a fixed driver and without a backing file. */
const describeInput = (format: SourceFormat): string => {
  const file = { driver: 'file', filename: SANDBOX_FILES.input };
  return `json:${JSON.stringify({ driver: format === 'vhd' ? 'vpc' : format, backing: null, file })}`;
};

const describeFailure = ({ stderr, code }: ExecFilesResult): string =>
  (stderr.trim().split('\n')[0] || (code === null ? 'the program exceeded its limits' : `exit status ${code}`))
    .replace(/^\S+: /, '')
    .replaceAll(/'json:.*\}'|'?\/proc\/self\/fd\/\d'?/g, 'the file')
    .slice(0, 400);

const invoke = async (sandbox: Sandbox, { command, input, output }: Invocation, signal: AbortSignal) => {
  const maxFileBytes = typeof output === 'function' ? 0 : output.maxBytes;
  const inputBytes = typeof input === 'string' ? (await stat(input)).size : Number.POSITIVE_INFINITY;
  const timeoutMs = TIME_LIMIT.baseMs + (inputBytes + maxFileBytes) / TIME_LIMIT.bytesPerMs;
  const limits = { maxFileBytes, timeoutMs: Math.min(Math.ceil(timeoutMs), 2 ** 30) };
  if (typeof output !== 'function') {
    await writeFile(output.path, '');
    await chmod(output.path, 0o666);
  }
  const confined = { ...limits, command, input, output: typeof output === 'function' ? output : output.path };
  return abortOnHang(typeof input === 'string' ? [input] : [], signal, (runSignal) => sandbox.run(confined, runSignal));
};

/** Returns the command that copies the start of the disk that the guest sees to the output file. */
const buildHeadCommand = (qemuImg: string, format: SourceFormat): string[] => [
  ...[qemuImg, 'dd', '-O', 'raw', `bs=${HEAD_BYTES}`, 'count=1'],
  ...[`if=${describeInput(format)}`, `of=${SANDBOX_FILES.output}`],
];

/**
 * Chooses the strongest sandbox in which `qemu-img` can read `sample` and write a file next to it, and returns the
 * tools. The choice is made for each import, so that a temporary failure does not weaken later imports.
 *
 * @throws AppError `QEMU_MISSING` or `QEMU_FAILED`. The tools throw `IMAGE_INVALID`, `POOL_FULL` or `UNSUPPORTED`.
 */
export const openImageTools = async (
  { searchPath, sample }: { readonly searchPath: string; readonly sample: string },
  signal: AbortSignal,
) => {
  const qemuImg = await findProgram('qemu-img', searchPath);
  if (qemuImg === null) throw new AppError('QEMU_MISSING', { message: 'qemu-img is not installed on this host' });
  const head = { path: `${sample}.head`, maxBytes: HEAD_BYTES };
  let failure = '';
  for (const sandbox of await listSandboxes(searchPath)) {
    const probe = { command: buildHeadCommand(qemuImg, 'raw'), input: sample, output: head };
    const result = await invoke(sandbox, probe, signal);
    if (result.code === 0) return createImageTools({ sandbox, qemuImg, searchPath, head }, signal);
    failure = describeFailure(result);
  }
  throw new AppError('QEMU_FAILED', { message: `qemu-img does not work on this host: ${failure}` });
};
export type ImageTools = Awaited<ReturnType<typeof openImageTools>>;

type ToolsContext = {
  readonly sandbox: Sandbox;
  readonly qemuImg: string;
  readonly searchPath: string;
  readonly head: OutputFile;
};

const createImageTools = ({ sandbox, qemuImg, searchPath, head }: ToolsContext, signal: AbortSignal) => {
  const run = async (
    file: InputFile | InputStream,
    step: Omit<Invocation, 'input'> & { problem: string; harmlessCode?: number },
  ) => {
    const result = await invoke(sandbox, { ...step, input: 'path' in file ? file.path : file.content }, signal);
    if (result.code === 0 || result.code === step.harmlessCode) return;
    if (/No space left|quota exceeded/.test(result.stderr))
      throw new AppError('POOL_FULL', { message: `the storage pool ran out of space for ${file.name}` });
    const hint = 'Compare the checksum of the file with that of the original, and download or export the file again.';
    throw invalidImageError(file.name, `${step.problem}: ${describeFailure(result)}`, hint);
  };
  const readText = async (file: InputFile, step: { command: string[]; problem: string; harmlessCode?: number }) => {
    let text = '';
    const output: Consume = async (content) => {
      for await (const chunk of content) text = `${text}${chunk}`.slice(0, MAX_JSON_CHARS);
    };
    await run(file, { ...step, output });
    return text;
  };
  const requireUnprivileged = (): void => {
    if (sandbox.isPrivileged)
      throw new AppError('UNSUPPORTED', {
        message: 'this host cannot drop root privileges, so it does not convert untrusted images',
        hint: 'Under systemd, install and start D-Bus. Otherwise, install bubblewrap or setpriv (util-linux). You can also convert the file to qcow2 first.',
      });
  };
  return {
    confinement: sandbox.description,
    /** Passes the decompressed content of a file or a stream to `output`, which must bound its size. */
    decompress: async (file: InputFile | InputStream, compression: Compression, output: Consume): Promise<void> => {
      const { args, debianPackage } = DECOMPRESSORS[compression];
      const program = await findProgram(compression, searchPath);
      if (program === null)
        throw new AppError('UNSUPPORTED', {
          message: `${file.name} is compressed with ${compression}, which is not installed on this host`,
          hint: `Run "apt install ${debianPackage}" or "dnf install ${compression}" on the host, or decompress the file first.`,
        });
      await run(file, { command: [program, ...args], output, problem: 'is truncated or corrupt' });
    },
    /** Checks the metadata of a qcow2 file. */
    check: async (file: InputFile): Promise<void> => {
      const command = [qemuImg, 'check', '-q', describeInput('qcow2')];
      await readText(file, { command, problem: 'is corrupt', harmlessCode: EXIT_LEAKS_ONLY });
    },
    /** Returns the maximum size in bytes of the qcow2 file that `convert` creates. */
    measure: async (image: InputImage): Promise<number> => {
      requireUnprivileged();
      const command = [qemuImg, 'measure', '--output=json', '-O', 'qcow2', describeInput(image.format)];
      const text = await readText(image, { command, problem: 'is truncated, corrupt or not supported' });
      return MeasurementSchema.parse(JSON.parse(text)).required;
    },
    /** Converts an image to a qcow2 file, without flushing the file. */
    convert: (image: InputImage, output: OutputFile): Promise<void> => {
      requireUnprivileged();
      const command = [qemuImg, 'convert', '-q', '-O', 'qcow2', describeInput(image.format), SANDBOX_FILES.output];
      return run(image, { command, output, problem: 'is truncated or corrupt' });
    },
    /** Returns the first `HEAD_BYTES` bytes of the disk in a qcow2 file. */
    readHead: async (file: InputFile): Promise<Buffer> => {
      await run(file, { command: buildHeadCommand(qemuImg, 'qcow2'), output: head, problem: 'is corrupt' });
      return Buffer.concat([await readFile(head.path)], HEAD_BYTES);
    },
  };
};
