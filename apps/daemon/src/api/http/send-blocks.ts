import { errorChain } from '@quorate/core/errors/app-error';
import { writeBlock } from '@quorate/kit/blocks';
import type { Logger } from '@quorate/kit/logger';
import type { FastifyReply } from 'fastify';

type Content = { readonly stream: AsyncIterable<Uint8Array>; readonly sizeBytes: number };

/**
 * Sends a binary response whose source reuses its memory. Unlike `reply.send`, this requests a block only after the
 * socket has consumed the previous one. An error of the source is logged, and closes the connection.
 */
export const sendBlocks = async (
  reply: FastifyReply,
  { stream, sizeBytes }: Content,
  logger: Logger,
): Promise<void> => {
  reply.type('application/octet-stream').header('content-length', sizeBytes).hijack();
  const { raw } = reply;
  for (const [name, value] of Object.entries(reply.getHeaders())) if (value !== undefined) raw.setHeader(name, value);
  try {
    for await (const block of stream) {
      await writeBlock(raw, block);
      if (raw.destroyed) return;
    }
    raw.end();
  } catch (error) {
    logger.warn({ url: reply.request.url, chain: errorChain(error) }, 'failed to send a file');
    raw.destroy();
  }
};
