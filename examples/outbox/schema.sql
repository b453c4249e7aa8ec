-- The jobs that are committed, and that relay.mjs has not yet moved into their queues.
CREATE TABLE outbox (
  -- The job's dedupe. A counter would repeat its numbers in a second database, or after a restore.
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  queue text NOT NULL,
  payload json NOT NULL,
  -- Null if the row is refused for good. Delete such a row, or mend it and set this to now().
  try_at timestamptz DEFAULT now(),
  error text
);
CREATE INDEX ON outbox (try_at);
