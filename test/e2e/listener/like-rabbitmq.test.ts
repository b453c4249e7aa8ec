import { test } from 'node:test'
import { rabbitIsMissing } from '../../support/cluster/rabbitmq.ts'
import { compareWithRabbit } from './comparison.ts'

test('clients get the same answers as from RabbitMQ 3', { skip: rabbitIsMissing(3) }, (t) => compareWithRabbit(t, 3))
